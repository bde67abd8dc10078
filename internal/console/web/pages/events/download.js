// Events as files.
import { spreadsheetOf } from '../../kit/spreadsheet.js'
import { details } from './columns.js'
import { recordOf } from './events.js'

/** @typedef {import('./events.js').Event} Event */

/** Spreadsheets run fields that begin with these characters as formulas. */
const formula = /^[=+\-@\t\r]/

/** @param {string} text */
const field = text => `"${(formula.test(text) ? `'${text}` : text).replaceAll('"', '""')}"`

/** @param {Event[]} events */
const tableOf = events => [details.map(({ name }) => name), ...events.map(event => details.map(({ text }) => text(event) ?? ''))]

/** xlsxOf returns events as a spreadsheet. @param {Event[]} events */
export const xlsxOf = events => spreadsheetOf('Events', tableOf(events))

/** csvOf returns events as a table for programs. @param {Event[]} events */
export const csvOf = events => tableOf(events).map(line => line.map(field).join(',') + '\r\n').join('')

/** jsonOf returns the records of events in the form of CloudTrail's log files. @param {Event[]} events */
export const jsonOf = events => JSON.stringify({ Records: events.map(recordOf) }, null, 2)

import { CommandFor } from '../../action.js'
import { operation } from '../../aws/operation.js'
import { html } from '../../vendor/preact.js'

/** @typedef {import('./events.js').Event} Event */
/** @typedef {NonNullable<import('./events.js').Lookup['LookupAttributes']>[0]} Attribute */

/** hasResource reports whether a resource of an event has a name, which is not short for an alias. @param {Event} event @param {string} name */
const hasResource = ({ Resources = [] }, name) => Resources.some(({ ResourceName: text }) =>
  !text.includes('alias/') && [text, text.split('/').at(-1)].includes(name))

/**
 * forCommand returns an attribute with which LookupEvents finds all the events, or nothing. Unlike
 * this page, LookupEvents does not resolve names.
 *
 * @param {Attribute} attribute @param {Event[]} events @returns {Attribute[]}
 */
function forCommand(attribute, events) {
  const { AttributeKey: key, AttributeValue: value = '' } = attribute

  if (key === 'EventName') return [{ ...attribute, AttributeValue: events[0]?.EventName ?? value }]
  if (key === 'Username' && events.some(event => event.Username !== value)) return []
  if (key !== 'ResourceName') return [attribute]

  const named = value.startsWith('arn:') || events.every(event => hasResource(event, value))
  return named && !value.includes('alias/') ? [attribute] : []
}

/** LookupCommand shows the nearest command of the AWS CLI. @param {{ input: AWS.Input<'keyward', 'FindEvents'>, events?: Event[] }} props */
export function LookupCommand({ input, events = [] }) {
  const { LookupAttributes: all = [], StartTime, EndTime, ResolveNames: _, ...others } = input
  const usable = all.flatMap(attribute => forCommand(attribute, events)).slice(0, 1)
  const exact = !Object.values(others).some(Boolean) && usable.length === all.length
  const lookup = { ...(usable.length > 0 && { LookupAttributes: usable }), StartTime, EndTime }

  return html`
    <section class="commands">
      <h2>${exact ? 'Equivalent CLI commands' : 'Closest AWS CLI command'}</h2>
      ${!exact && html`
        <p>This command can return more events than this page shows, because the command filters by only one lookup attribute. The command also cannot filter by error, request ID, alias or role.</p>`}
      <${CommandFor} operation=${operation('cloudtrail', 'LookupEvents', lookup)} />
    </section>`
}

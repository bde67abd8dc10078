import { address, hrefIn } from '../../address.js'
import { Button } from '../../kit/button.js'
import { Combobox } from '../../kit/combobox.js'
import { Dialog } from '../../kit/dialog.js'
import { Icon } from '../../kit/icon.js'
import { offerAction } from '../../kit/menu.js'
import { Notice } from '../../kit/notice.js'
import { Status } from '../../kit/status.js'
import { idIn, isId, parseArn } from '../../places.js'
import { Problem } from '../../problem.js'
import { regions } from '../../regions.js'
import * as session from '../../session.js'
import { html, useEffect, useRef, useState } from '../../vendor/preact.js'
import { findResources, isNamed, ownResults } from './results.js'
import { find } from './search.js'

/** FindButton opens a dialog that leads to anything with an id or name. So do the keys "/" and Ctrl+K. */
export function FindButton() {
  const [open, setOpen] = useState(false)
  useEffect(() => {
    const press = (/** @type {KeyboardEvent} */ event) => {
      const [target] = event.composedPath() // editors are in shadow roots
      const typing = target instanceof HTMLElement && (target.isContentEditable || target.matches('input, select, textarea'))
      const pressed = event.ctrlKey || event.metaKey ? event.key.toLowerCase() === 'k' : event.key === '/' && !typing
      if (!pressed || document.querySelector('dialog[open]')) return
      event.preventDefault()
      setOpen(true)
    }
    addEventListener('keydown', press)
    return () => removeEventListener('keydown', press)
  }, [])
  return html`
    <button type="button" class="find" aria-keyshortcuts="/ Control+K" onClick=${() => setOpen(true)}><${Icon} name="search" /><span>Find …</span><kbd aria-hidden="true">/</kbd></button>
    ${open && html`<${FindDialog} onClose=${() => setOpen(false)} />`}`
}

/**
 * What a search found: nothing, if there is an outcome.
 *
 * @typedef {{ where: string, searched: string[], refusals: Error[], error?: Error, elsewhere?: boolean, older: { region: string, href: string }[] }} Outcome
 */

/** How long the reader pauses before keyward is asked, in milliseconds. */
const pause = 150

/** useResources returns what matches a text, and a function that does not wait for a pause in typing. @param {string} text @param {boolean} wanted */
function useResources(text, wanted) {
  const [found, setFound] = useState(/** @type {{ text: string, groups: import('./results.js').Group[] }} */ ({ text: '', groups: [] }))
  const asked = useRef(/** @type {Map<string, ReturnType<typeof findResources>>} */ (new Map())) // each text once
  const ask = () => {
    const answer = asked.current.get(text) ?? findResources(text)
    asked.current.set(text, answer)
    return answer
  }
  useEffect(() => {
    if (!wanted) return
    let current = true
    const timer = setTimeout(async () => {
      const groups = await ask()
      if (current) setFound({ text, groups })
    }, pause)
    return () => {
      current = false
      clearTimeout(timer)
    }
  }, [text, wanted])
  return { groups: wanted ? found.groups : [], complete: found.text === text, ask }
}

/** callIdIn returns the authorization ID or request ID in a pasted error message. @param {string} text */
const callIdIn = text => (/authorization id: (\w+)/i.exec(text) ?? /request[ _-]?id\W+([\da-f-]{36})/i.exec(text))?.[1]

/** best returns the result with the name that was typed. Otherwise it returns the first, unless the name looks like an ID. @param {string} name @param {import('./results.js').Group[]} groups */
function best(name, groups) {
  const all = groups.flatMap(group => group.options)
  return all.find(result => isNamed(result, name)) ?? (isId(name) ? undefined : all[0])
}

/** @param {{ onClose: () => void }} props */
function FindDialog({ onClose }) {
  const [text, setText] = useState('')
  const [searching, setSearching] = useState(0)
  const [outcome, setOutcome] = useState(/** @type {Outcome | null} */ (null))
  const newest = useRef(/** @type {string | null} */ ('')) // the field's text; null after the dialog was closed
  useEffect(() => {
    addEventListener('hashchange', onClose) // the reader went back, for example
    return () => {
      newest.current = null
      removeEventListener('hashchange', onClose)
    }
  }, [])

  const wanted = callIdIn(text) ?? idIn(text)
  const arn = parseArn(wanted)
  const id = arn && !['iam', 'sts'].includes(arn.service) ? arn.id : wanted
  const foreign = arn?.account && !['aws', session.session?.account].includes(arn.account) // "aws" owns managed policies
  const own = wanted && !arn ? ownResults(wanted) : []
  const resources = useResources(wanted, !!wanted && !arn)
  const groups = [...own, ...resources.groups]

  const choose = (/** @type {import('./results.js').Result} */ { href, action }) => {
    onClose()
    location.hash = href
    if (action) offerAction(action)
  }
  const search = async (/** @type {string[]} */ places) => {
    setOutcome(null)
    setSearching(places.length)
    const answers = await Promise.all(places.map(region => find(id, region)))
    if (newest.current !== text) return
    setSearching(0)
    const found = answers.findIndex(answer => answer.parts)
    if (found >= 0) return choose({ id, text: id, href: hrefIn(places[found], ...answers[found].parts ?? []) })
    setOutcome({
      ...answers.find(answer => answer.error) ?? answers[0],
      where: places.length > 1 ? 'the other Regions' : places[0], elsewhere: places.length === 1 && !arn?.region,
      older: answers.flatMap(({ unfinished }, n) =>
        (unfinished ? { region: places[n], href: hrefIn(places[n], ...unfinished) } : [])),
    })
  }
  const submit = async (/** @type {Event} */ event) => {
    event.preventDefault()
    if (!id || foreign || searching) return
    const result = arn ? undefined : best(wanted, [...own, ...await resources.ask()])
    if (newest.current !== text) return
    if (result) choose(result)
    else search([arn?.region || address.region])
  }
  const input = (/** @type {string} */ text) => {
    newest.current = text
    setText(text)
    setSearching(0)
    setOutcome(null)
  }
  const others = Object.keys(regions).filter(region => region !== address.region)
  const first = best(wanted, groups)?.id
  const none = wanted && resources.complete && !groups.some(({ options }) => options.length)
  const hint = none && !outcome ? 'No matching names. Press Enter to search events as well.'
    : 'You can also enter a page, an action such as “create key”, a request ID or an authorization ID.'
  return html`
    <${Dialog} title="Find" onClose=${onClose}>
      <form role="search" class="finder" onSubmit=${submit}>
        <${Combobox} label="ID, ARN, alias or name" value=${text} onInput=${input} onChoose=${choose} ...${{ groups, first, hint }}
          error=${foreign ? `This belongs to account ${arn.account}. You are signed in to ${session.session?.account}.` : ''} />
        ${searching > 0 && html`<p role="status"><${Status} is="busy">${searching > 1 ? `Searching ${searching} Regions` : 'Searching'}<//></p>`}
        ${!!outcome?.searched.length && html`
          <${Notice} is="unknown" title=${`No results in ${outcome.where}`}>Looked in: ${outcome.searched.join(', ')}.<//>`}
        ${outcome?.older.map(({ region, href }) => html`
          <p>Only recent events in ${region} were searched. <a href=${href}>Search older events</a></p>`)}
        ${[...outcome?.refusals ?? [], outcome?.error].map(error => html`<${Problem} error=${error} />`)}
        ${outcome?.elsewhere && html`<footer><${Button} onClick=${() => search(others)}>Search the other Regions<//></footer>`}
      </form>
    <//>`
}

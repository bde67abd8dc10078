// Ways to find a key without permission to see the whole installation.
import { address, go, href } from '../../address.js'
import { operation } from '../../aws/operation.js'
import { Button } from '../../kit/button.js'
import { TextField } from '../../kit/fields.js'
import * as kept from '../../kept.js'
import { useRead } from '../../live.js'
import { idIn, parseArn } from '../../places.js'
import * as session from '../../session.js'
import { html, useEffect, useState } from '../../vendor/preact.js'

/** A key by its ID or alias. @typedef {{ id: string, name: string }} OwnKey */

const maxOpened = 10

/** The browser keeps a list for each user and Region. */
const place = () => `keys of ${session.session?.account}/${session.session?.user} in ${address.region}`

/** useOpened remembers a key that the reader opened. @param {OwnKey | undefined | false} key nothing until it is known */
export function useOpened(key) {
  useEffect(() => {
    if (key) kept.read(place()).then((/** @type {OwnKey[]} */ before = []) => kept.write(place(), [key, ...before.filter(({ id }) => id !== key.id)].slice(0, maxOpened)))
  }, [key && key.id, key && key.name])
}

/** OwnKeys lists the keys that the reader may see or has opened before, and opens others by their names. */
export function OwnKeys() {
  const { output } = useRead(operation('keyward', 'FindKeys', { MaxResults: 100 }))
  const found = output?.Keys ?? []
  const [opened, setOpened] = useState(/** @type {OwnKey[]} */ ([]))
  const [text, setText] = useState('')
  useEffect(() => { kept.read(place()).then((before = []) => setOpened(before)) }, [])
  const keys = [
    ...found.map(({ KeyId, Aliases, Description }) => ({ id: KeyId, name: Aliases?.[0] ?? (Description || KeyId) })),
    ...opened.filter(({ id }) => !found.some(({ KeyId }) => KeyId === id)),
  ]
  const open = (/** @type {Event} */ event) => {
    event.preventDefault()
    const name = idIn(text)
    const id = parseArn(name)?.id ?? name
    if (id) go('keys', id)
  }
  return html`
    <section class="panel" aria-label="Your KMS keys">
      <h2>Your KMS keys</h2>
      ${keys.length > 0 && html`<ul>${keys.map(({ id, name }) => html`<li key=${id}><a href=${href('keys', id)}><bdi>${name}</bdi></a></li>`)}</ul>`}
      ${output?.NextToken && html`<p><a href=${href('keys')}>All ${output.Total.toLocaleString('en')} keys</a></p>`}
      <form onSubmit=${open}>
        <${TextField} label=${keys.length ? 'Open another key' : 'Open a key'} value=${text} onInput=${setText} required autocomplete="off"
          hint="The key ID, ARN or alias, such as alias/shop. If you do not know it, ask the key administrator." />
        <footer><${Button} primary>Open<//></footer>
      </form>
    </section>`
}

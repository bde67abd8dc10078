// JSON texts as people write them: where they stop being JSON, where their parts are, and what can follow.

const space = /[ \t\r\n]*/y
const string = /"(?:[^"\\\u0000-\u001f]|\\(?:["\\/bfnrt]|u[\da-fA-F]{4}))*"/y
const word = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null/y

/**
 * Part is a value, or the name of a member. An object has the names and values of its members as parts, one after the other.
 *
 * @typedef {{ from: number, to: number, text?: string, parts?: Part[], isObject?: boolean }} Part text is the content of a string or another word
 * @typedef {{ at: number, expected: string }} Fault
 */

/** read returns the whole value, or the first character that cannot be part of JSON with what is expected there. @param {string} json @returns {{ value?: Part, fault?: Fault }} */
export function read(json) {
  let at = 0
  /** @param {RegExp} pattern */
  const take = pattern => {
    pattern.lastIndex = at
    const found = pattern.exec(json)?.[0] ?? ''
    at += found.length
    return found
  }
  /** @param {boolean} found @param {string} expected */
  const need = (found, expected) => { if (!found) throw { at, expected } }
  const next = () => { take(space); return json[at] }
  /** scalar reads a value without parts. @param {RegExp[]} patterns @param {string} expected @returns {Part} */
  const scalar = (patterns, expected) => {
    next()
    const from = at
    const found = patterns.map(take).find(Boolean) ?? ''
    need(!!found, expected)
    return { from, to: at, text: String(JSON.parse(found)) }
  }
  /** members reads what is between two brackets. @param {string} end @param {() => Part[]} member */
  const members = (end, member) => {
    const parts = /** @type {Part[]} */ ([])
    at++
    if (next() === end) { at++; return parts }
    for (;;) {
      parts.push(...member())
      if (next() === end) { at++; return parts }
      need(json[at] === ',', `“,” or “${end}”`)
      at++
    }
  }
  const named = () => {
    const name = scalar([string], 'a name in quotes')
    need(next() === ':', '“:”')
    at++
    return [name, value()]
  }
  /** @returns {Part} */
  const value = () => {
    const first = next()
    const from = at
    if (first === '{') return { parts: members('}', named), from, to: at, isObject: true }
    if (first === '[') return { parts: members(']', () => [value()]), from, to: at }
    return scalar([string, word], 'a value')
  }
  try {
    const whole = value()
    need(next() === undefined, 'the end of the document')
    return { value: whole }
  } catch (fault) {
    const curly = /[“”„«»‘’]/.exec(json[at] ?? '')
    return { fault: curly ? { at, expected: `the quotation mark " instead of ${curly[0]}` } : /** @type {Fault} */ (fault) }
  }
}

/** isJson reports whether a text is JSON. @param {string} text */
export const isJson = text => !read(text).fault

/** pretty returns a JSON text with a line for each member, and other texts as they are. @param {string} text */
export const pretty = text => (isJson(text) ? JSON.stringify(JSON.parse(text), null, 2) : text)

/** member returns the value of a member of an object. @param {Part | undefined} object @param {string} name */
export const member = (object, name) => (object?.isObject ? object.parts?.find((_, n, parts) => n % 2 === 1 && parts[n - 1].text === name) : undefined)

/** find returns the first string with a content. @param {Part} part @param {string} text @returns {Part | undefined} */
export function find(part, text) {
  if (part.text === text) return part
  for (const inner of part.parts ?? []) {
    const found = find(inner, text)
    if (found) return found
  }
}

/**
 * Place is where a JSON text ends that is not complete yet.
 *
 * @typedef {object} Place
 * @property {string[]} path the names of the members around it
 * @property {boolean} isName a name can follow, not a value
 * @property {number} [begun] where the string begins that the text ends in
 */

/** placeAfter returns what can follow an incomplete JSON text. @param {string} text @returns {Place} */
export function placeAfter(text) {
  /** @type {{ isObject: boolean, name?: string }[]} */
  const around = []
  for (const { 0: token, 1: closed, index } of text.matchAll(/"(?:[^"\\]|\\.)*("?)|[{}[\],]/g)) {
    const inner = around[around.length - 1]
    const isName = !!inner?.isObject && inner.name === undefined
    if (token[0] === '"' && !closed) return { path: pathOf(around), isName, begun: index }
    if (isName && token[0] === '"') inner.name = token.slice(1, -1)
    else if (token === ',') delete inner?.name
    else if (token === '{' || token === '[') around.push({ isObject: token === '{' })
    else if (token === '}' || token === ']') around.pop()
  }
  const inner = around[around.length - 1]
  return { path: pathOf(around), isName: !!inner?.isObject && inner.name === undefined }
}

/** @param {{ name?: string }[]} around */
const pathOf = around => around.flatMap(({ name }) => name ?? [])

// How a page looks: rules of accessibility, its width, and pictures for people.
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { collectCommands } from './cli.js'
import { checkRemovals } from './removals.js'

const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')
const pictures = process.env.KEYWARD_SCREENSHOTS
if (pictures) mkdirSync(pictures, { recursive: true })

// Colours do not depend on the width. So each page is examined in both schemes and both widths, but not in every combination. The
// combinations alternate, because all pages share their frame.
const combinations = [['dark 360', 'light 1400'], ['light 360', 'dark 1400']]
let looks = 0

// All rules run on the wide page. On the narrow one, only those run that depend on colours, on scrolling, or on texts and elements that style
// sheets hide or show.
const narrowRules = [
  'color-contrast', 'link-in-text-block', 'scrollable-region-focusable',
  'aria-command-name', 'aria-dialog-name', 'aria-input-field-name', 'aria-toggle-field-name', 'button-name', 'label', 'link-name', 'select-name', 'summary-name',
  'aria-hidden-focus', 'aria-required-children', 'bypass', 'nested-interactive', 'td-headers-attr', 'th-has-data-cells',
]

/**
 * look fails for serious violations of accessibility, if the page is wider than its window, if the buttons of a dialog are out of sight, and if the
 * window of a small laptop cuts off a table: in light and dark, wide and narrow. It also checks the page's commands, and that a dialog names
 * what it removes.
 *
 * @param {import('playwright-core').Page} page @param {string} name of the picture
 */
export async function look(page, name) {
  await collectCommands(page)
  await checkRemovals(page)
  if (!await page.evaluate(() => 'axe' in globalThis)) await page.evaluate(axe)
  const examined = combinations[looks++ % 2]
  for (const width of [360, 1280, 1400]) {
    await page.setViewportSize({ width, height: 900 })
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is wider than ${width} pixels`)
    const buttons = await page.locator('dialog footer').evaluateAll(all => all.map(footer => footer.getBoundingClientRect().bottom))
    assert.ok(buttons.every(bottom => bottom <= 900), `the buttons of ${name} are below the window`)
    if (width === 1280) {
      const cut = await page.locator('main .scroll').evaluateAll(tables => tables.filter(({ scrollWidth, clientWidth }) => scrollWidth > clientWidth).map(table => table.ariaLabel))
      assert.deepEqual(cut, [], `tables that ${name} cuts off`)
      continue
    }
    for (const colorScheme of /** @type {const} */ (['dark', 'light'])) {
      const examine = examined.includes(`${colorScheme} ${width}`)
      if (examine || pictures) await page.emulateMedia({ colorScheme })
      if (pictures) await picture(page, `${pictures}/${name}-${colorScheme}-${width}.png`)
      if (examine) assert.deepEqual(await page.evaluate(violations, width === 360 ? narrowRules : undefined), [], `${name}, ${colorScheme}, ${width} pixels wide`)
    }
  }
}

/**
 * picture saves a picture of a page, with a usual installation's paths instead of the test's temporary ones.
 *
 * @param {import('playwright-core').Page} page @param {string} path
 */
async function picture(page, path) {
  const undo = await page.evaluateHandle(() => {
    const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT)
    const originals = /** @type {Map<Node, string>} */ (new Map())
    while (texts.nextNode()) {
      const text = String(texts.currentNode.nodeValue)
      const usual = text.replace(/\/\S+\/TestConsole\w+\/\d+\/data/g, 'keyward-data').replace(/\/\S+\/keyward-binary-\d+/g, '/usr/bin')
      if (usual === text) continue
      originals.set(texts.currentNode, text)
      texts.currentNode.nodeValue = usual
    }
    return () => originals.forEach((text, node) => { node.nodeValue = text })
  })
  await page.screenshot({ path, fullPage: true })
  await undo.evaluate(restore => restore())
}

/**
 * violations runs in the page. It does not load style sheets and media again, which only rules need that are disabled or not serious.
 *
 * @param {string[] | undefined} runOnly the rules (default: all)
 */
async function violations(runOnly) {
  const found = await /** @type {any} */ (globalThis).axe.run({ ...runOnly && { runOnly }, resultTypes: ['violations'], preload: false })
  const serious = found.violations.filter((/** @type {any} */ { impact }) => impact === 'serious' || impact === 'critical')
  return serious.flatMap((/** @type {any} */ { id, nodes }) => nodes.map((/** @type {any} */ node) => `${id}: ${node.html}\n${node.failureSummary}`))
}

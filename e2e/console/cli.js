// Every command that a page shows goes to the parser of its program. The AWS CLI makes a request of it, which is not sent. Its start takes a
// second, so one process checks all. console_test.go parses the commands of keyward and of CloudHSM CLI.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { after } from 'node:test'
import './setup.js' // its hook must close the browser first: a hook that fails skips the later ones, and the process would never end

const script = String.raw`
import contextlib, io, itertools, json, os, re, shlex, sys
from awscli.clidriver import create_clidriver

requests = []
def keep(request, **_):
    requests.append(request)
    raise RuntimeError("not sent")

driver = create_clidriver()
driver.session.register("before-send", keep)

def check_aws(args):
    if any(re.match(r"https?://", arg) for arg in args):
        return print("aws", shlex.join(args), "has a URL, which version 1 would download")
    requests.clear()
    errors = io.StringIO()
    with contextlib.redirect_stdout(errors), contextlib.redirect_stderr(errors), contextlib.suppress(SystemExit):
        driver.main(args)
    if not requests:
        print("aws", shlex.join(args), errors.getvalue())

def commands(text):
    """Yields the words of each simple command, from the name of its program on. Variables get a value that is long enough for any option."""
    lexer = shlex.shlex(text.replace("\\\n", "").replace(" 2>", " >"), posix=True, punctuation_chars="();<>|&\n")
    lexer.whitespace, lexer.whitespace_split, lexer.commenters = " \t", True, ""
    for _, words in itertools.groupby(lexer, lambda word: bool(re.fullmatch(r"[();<>|&\n]+", word))):
        words = itertools.dropwhile(lambda word: re.match(r"\w+=|(if|then|until|while|do|!|{)$", word), words)
        yield tuple(re.sub(r"\$[A-Z_]+", "x" * 43, word) for word in words)

with open(os.environ["KEYWARD_COMMANDS"], "a") as own:
    for program, *args in {words for text in sys.stdin.read().split("\0") for words in commands(text) if words}:
        if program == "aws":
            check_aws(args)
        elif os.path.basename(program) == "keyward":
            print(json.dumps(args), file=own)
`

/** checkCommands fails if a shell or a program would refuse a command. @param {string[]} texts each with one or more commands */
export function checkCommands(texts) {
  assert.ok(texts.length > 0)
  const cwd = mkdtempSync(`${tmpdir()}/keyward-cli-`)
  for (const [, name] of texts.join('\n').matchAll(/fileb?:\/\/([^\s'"]+)/g)) writeFileSync(`${cwd}/${name}`, 'x')
  try {
    execFileSync('bash', ['-n'], { input: texts.join('\n') })
    assert.equal(execFileSync('python3', ['-c', script], { cwd, encoding: 'utf8', input: texts.join('\0') }), '')
  } finally {
    rmSync(cwd, { recursive: true })
  }
}

/** The commands that the tests of a file have seen. @type {Set<string>} */
const seen = new Set()
after(() => { if (seen.size) checkCommands([...seen]) })

/** Lines for the shell of CloudHSM CLI begin with one of its commands. */
const inHsmShell = /^(?=(cluster|crypto|key|login|logout|quorum|user)\b)/

/** isCommand reports whether code in a sentence is a command of keyward, and not just the name of the proxy. @param {string} code */
export const isCommand = code => code.startsWith('keyward ') && code !== 'keyward xks-proxy'

/** collectCommands keeps the commands of a page, also folded ones and those in sentences, for the check after the last test. @param {import('playwright-core').Page} page */
export async function collectCommands(page) {
  const blocks = await page.locator('.command:has([aria-label^="Copy the command"], [aria-label="Copy environment variables"]) pre').allTextContents()
  const inline = await page.locator(':not(pre) > code').allTextContents()
  for (const text of [...blocks, ...inline.filter(isCommand)]) seen.add(text.replace(inHsmShell, 'keyward cloudhsm-cli '))
}

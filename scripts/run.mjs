// Runs commands and reports them in the one form that all scripts share.
import { spawn } from 'node:child_process'
import path from 'node:path'
import { root } from './tree.mjs'

export const seconds = (ms) => `${(ms / 1000).toFixed(1)} s`

const clearLine = '\r\u001b[K'

/** On Windows `npm` is a batch file, which only a shell runs. An npm script knows the program behind it. */
function start(command, args, options) {
  if (command !== 'npm' || process.platform !== 'win32') return spawn(command, args, options)
  const beside = path.join(path.dirname(process.execPath), 'node_modules/npm/bin/npm-cli.js')
  const { npm_execpath: running = '' } = process.env
  return spawn(process.execPath, [running.endsWith('npm-cli.js') ? running : beside, ...args], options)
}

/** Runs a command with its output shown as it comes. Resolves with the exit code. */
export function show(command, args, options = {}) {
  return new Promise((resolve, reject) => {
    const child = start(command, args, { cwd: root, stdio: 'inherit', ...options })
    child.once('error', reject)
    child.once('exit', (code, signal) => resolve(signal === null ? code : 128))
  })
}

/** Runs a command and keeps its output. Resolves with the exit code and the output; never rejects. */
export function capture(command, args, options = {}) {
  return new Promise((resolve) => {
    const child = start(command, args, { cwd: root, stdio: ['ignore', 'pipe', 'pipe'], ...options })
    const chunks = []
    child.stdout.on('data', (chunk) => chunks.push(chunk))
    child.stderr.on('data', (chunk) => chunks.push(chunk))
    const output = () => Buffer.concat(chunks).toString('utf8')
    child.once('error', (error) => resolve({ code: 127, output: `${output()}${error.message}\n` }))
    child.once('close', (code) => resolve({ code: code ?? 128, output: output() }))
  })
}

/**
 * Says that `text` has begun, and shows that it goes on until `run` has ended: in place on a terminal, and by a line now and
 * then elsewhere. All of it goes to the error stream, so that it never mixes with results.
 */
export async function during(text, run) {
  const { isTTY: isTerminal } = process.stderr
  const startedMs = Date.now()
  const show = (note) =>
    process.stderr.write(isTerminal ? `${clearLine}${text} ...${note}` : `${text} ...${note}\n`)
  show('')
  const life = setInterval(() => show(` ${seconds(Date.now() - startedMs)}`), isTerminal ? 1_000 : 15_000)
  try {
    return await run()
  } finally {
    clearInterval(life)
    if (isTerminal) process.stderr.write(clearLine)
  }
}

/** A line of results. */
export function line(text) {
  process.stdout.write(`${process.stdout.isTTY ? clearLine : ''}${text}\n`)
}

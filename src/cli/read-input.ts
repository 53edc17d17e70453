// Reads a command's input, which is the argument itself, standard input (`-`) or a file (`@FILE`).
import { jsonMistake } from '../core/base/json-mistake.ts'
import { readStart } from '../core/base/read-start.ts'
import { AlthingError, invalidArgument } from '../core/contracts/errors.ts'
import { readInputFile, textOf, tooLarge } from '../world/input-file.ts'

/** The paths that mean standard input. They cannot be opened as files when it is a socket. */
const stdinNames = ['-', '/dev/stdin', '/dev/fd/0', '/proc/self/fd/0']
const stdinName = 'standard input'

/** Reads an argument's bytes. Rejects with `too-large` or `not-found`. */
export async function readInput(argument: string, maxBytes: number): Promise<Uint8Array> {
  if (argument === '-') return readFile('-', maxBytes)
  return argument.startsWith('@') ? readFile(argument.slice(1), maxBytes) : Buffer.from(argument)
}

/** Like {@link readInput}, for text. Also rejects with `invalid-argument` if a file is not text. */
export async function readTextInput(argument: string, maxBytes: number): Promise<string> {
  if (argument === '-') return readTextFile('-', maxBytes)
  return argument.startsWith('@') ? readTextFile(argument.slice(1), maxBytes) : argument
}

/** The text of a file, or of standard input (`-`). Rejects as {@link readTextInput} does. */
export async function readTextFile(file: string, maxBytes: number): Promise<string> {
  const bytes = await readFile(file, maxBytes)
  return textOf(bytes, stdinNames.includes(file) ? stdinName : file)
}

/** Like {@link readTextInput}, for JSON. A syntax error rejects with `invalid-argument` and its position. */
export async function readJsonInput(field: string, argument: string, maxBytes: number): Promise<unknown> {
  const text = await readTextInput(argument, maxBytes)
  try {
    return JSON.parse(text) as unknown
  } catch (cause) {
    const name = argument.startsWith('@') ? argument.slice(1) : field
    const hint = /^[\w./~-]+$/.test(argument) && argument !== '-' ? ` (@${argument} reads a file)` : ''
    throw new AlthingError('invalid-argument', `${name} is not JSON: ${jsonMistake(text)}${hint}`, {
      cause,
      outcome: 'none',
      details: { field },
    })
  }
}

async function readFile(file: string, maxBytes: number): Promise<Uint8Array> {
  if (!stdinNames.includes(file)) return readInputFile(file, maxBytes)
  // The second reader would find it empty.
  if (process.stdin.readableEnded)
    throw invalidArgument(stdinName, 'used twice', 'used once: it can be read only once')
  const bytes = await readStart(process.stdin, maxBytes + 1)
  if (bytes.length > maxBytes) throw tooLarge(stdinName, maxBytes)
  return bytes
}

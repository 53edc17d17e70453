import { jsonMistake } from '../core/base/json-mistake.ts'
import { readStart } from '../core/base/read-start.ts'
import { AlthingError, invalidArgument } from '../core/contracts/errors.ts'
import { readInputFile, textOf, tooLarge } from '../world/input-file.ts'

/** Names under which a shell or a program hands over standard input: where that is a socket, it cannot be opened by them. */
const stdinNames = ['-', '/dev/stdin', '/dev/fd/0', '/proc/self/fd/0']
const stdinName = 'standard input'

/** An argument's bytes: itself, standard input (`-`), or a file (`@FILE`, `@-`). Rejects with `too-large`, or `not-found`. */
export async function readInput(argument: string, maxBytes: number): Promise<Uint8Array> {
  if (argument === '-') return readFile('-', maxBytes)
  return argument.startsWith('@') ? readFile(argument.slice(1), maxBytes) : Buffer.from(argument)
}

/** As {@link readInput}, decoded. Rejects with `invalid-argument` too, where a file is not text. */
export async function readTextInput(argument: string, maxBytes: number): Promise<string> {
  if (argument === '-') return readTextFile('-', maxBytes)
  return argument.startsWith('@') ? readTextFile(argument.slice(1), maxBytes) : argument
}

/** The text of a file, or of standard input (`-`). Rejects as {@link readTextInput} does. */
export async function readTextFile(file: string, maxBytes: number): Promise<string> {
  const bytes = await readFile(file, maxBytes)
  return textOf(bytes, stdinNames.includes(file) ? stdinName : file)
}

/** An argument that is a JSON document, or names one. Rejects with `invalid-argument` and the place of the mistake too. */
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

import { closeSync, fstatSync, openSync, readSync, statSync } from 'node:fs'
import { decodeText } from '../core/base/decode-text.ts'
import { AlthingError, refusal } from '../core/contracts/errors.ts'
import { expandHome } from './home-folder.ts'
import { fileReason } from './system-errors.ts'

const chunkBytes = 64 * 1024
const maxPlainBytes = 16 * 1024 * 1024

/**
 * Reads a file that a user has named, which may be a pipe or a shell's `<(command)`. It checks the size first. Throws
 * `not-found` if the file cannot be read, and `too-large` if it exceeds `maxBytes`.
 */
export function readInputFile(path: string, maxBytes: number): Buffer {
  const full = expandHome(path)
  let file: number | undefined
  try {
    file = openSync(full, 'r')
    const stat = fstatSync(file)
    if (stat.isFile() && stat.size > maxBytes) throw tooLarge(path, maxBytes, stat.size)
    return readToEnd(file, path, maxBytes)
  } catch (cause) {
    if (cause instanceof AlthingError) throw cause
    throw new AlthingError('not-found', `cannot read ${path}: ${fileReason(cause)}`, {
      cause,
      outcome: 'none',
    })
  } finally {
    if (file !== undefined) closeSync(file)
  }
}

/** Counts the bytes while reading, since a pipe has no size and a file may grow. */
function readToEnd(file: number, path: string, maxBytes: number): Buffer {
  const chunks: Uint8Array[] = []
  let length = 0
  for (;;) {
    const chunk = Buffer.allocUnsafe(chunkBytes)
    const read = readSync(file, chunk)
    if (read === 0) return Buffer.concat(chunks, length)
    chunks.push(chunk.subarray(0, read))
    length += read
    if (length > maxBytes) throw tooLarge(path, maxBytes)
  }
}

export function tooLarge(name: string, maxBytes: number, bytes?: number): AlthingError {
  const size = bytes === undefined ? 'is' : `has ${bytes} bytes,`
  return refusal('too-large', `${name} ${size} over the limit of ${maxBytes} bytes`, {
    bytesMax: maxBytes,
    ...(bytes === undefined ? {} : { bytes }),
  })
}

/**
 * Reads a certificate, key or secret. It accepts any bytes, since comments may be in any code page and a secret may
 * be binary. Throws as {@link readInputFile} does.
 */
export function readPlainFile(path: string): string {
  return decodeText(readPlainBytes(path)).text
}

export function readPlainBytes(path: string): Buffer {
  return readInputFile(path, maxPlainBytes)
}

/** A pipe can be read only once, and opening it again may block forever. */
export function isPipe(path: string): boolean {
  return statSync(expandHome(path), { throwIfNoEntry: false })?.isFIFO() === true
}

/** Decodes a user's text. Throws `invalid-argument` at the first bad byte, as guessing could store wrong letters. */
export function textOf(bytes: Uint8Array, name: string): string {
  const { text, encoding, wrongAt } = decodeText(bytes)
  if (wrongAt === undefined) return text
  const line = bytes.subarray(0, wrongAt).filter((byte) => byte === 0x0a).length + 1
  const found = `0x${(bytes[wrongAt] ?? 0).toString(16).padStart(2, '0').toUpperCase()}`
  throw refusal(
    'invalid-argument',
    `${name} is not text in ${encoding}: byte ${wrongAt + 1} (line ${line}) is ${found}. Save it as UTF-8: in an editor under "Save as", or with iconv -f WINDOWS-1252 -t UTF-8`,
    { byte: wrongAt + 1, line },
  )
}

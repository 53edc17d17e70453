// The file with the secret key by which a member of a pbft cluster signs its messages.
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Random } from '../../core/contracts/world.ts'
import { secretBytes } from '../../protocols/member-keys.ts'
import { fileReason } from '../../world/system-errors.ts'

/** Distinguishes the file from a public key, and from the cluster secret. */
export const secretPrefix = 'althing-member-secret-1.'

/** Reads the secret. Throws `invalid-argument`, and never shows the file's contents. */
export function readMemberSecret(file: string): Uint8Array {
  let text: string
  try {
    text = readFileSync(file, 'utf8').trim()
  } catch (cause) {
    throw unusable(file, 'read', cause)
  }
  const secret = Buffer.from(text.slice(secretPrefix.length), 'base64url')
  if (secret.byteLength === secretBytes && text === encode(secret)) return secret
  throw refusal(
    'invalid-argument',
    `${file} holds no member secret: make one with \`althing member keygen FILE\``,
  )
}

/** Reads the secret, or creates a file that only its owner can read. Throws `invalid-argument`. */
export function ensureMemberSecret(
  file: string,
  random: Random,
): { readonly secret: Uint8Array; readonly isNew: boolean } {
  if (existsSync(file)) return { secret: readMemberSecret(file), isNew: false }
  const secret = random.bytes(secretBytes)
  try {
    writeFileSync(file, `${encode(secret)}\n`, { flag: 'wx', mode: 0o600, flush: true })
  } catch (cause) {
    throw unusable(file, 'written', cause)
  }
  return { secret, isNew: true }
}

function encode(secret: Uint8Array): string {
  return secretPrefix + Buffer.from(secret).toString('base64url')
}

function unusable(file: string, how: 'read' | 'written', cause: unknown): AlthingError {
  const problem = `the member secret ${file} cannot be ${how}: ${fileReason(cause)}`
  return new AlthingError('invalid-argument', problem, { outcome: 'none', cause })
}

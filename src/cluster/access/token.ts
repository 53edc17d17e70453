import { createHash, timingSafeEqual } from 'node:crypto'
import type { Random } from '../../core/contracts/world.ts'

/** A new API token, whose text is `alt_ID_SECRET`. The ID is not secret: tokens are listed and revoked by it. */
export interface NewToken {
  readonly id: string
  /** The full token, which is shown only once. */
  readonly text: string
  /** The hash of the secret, which is all that is stored. */
  readonly hash: string
}

const tokenPattern = /^alt_([0-9a-f]{16})_([A-Za-z0-9_-]{43})$/

export function createToken(random: Random): NewToken {
  const id = Buffer.from(random.bytes(8)).toString('hex')
  const secret = Buffer.from(random.bytes(32)).toString('base64url')
  return { id, text: `alt_${id}_${secret}`, hash: hashOf(secret) }
}

export function parseToken(text: string): { readonly id: string; readonly secret: string } | undefined {
  const match = tokenPattern.exec(text)
  if (match === null) return undefined
  return { id: match[1] as string, secret: match[2] as string }
}

/** Compares in constant time. */
export function tokenMatches(secret: string, hash: string): boolean {
  return equalSecrets(hashOf(secret), hash)
}

/** Compares two secrets in constant time. */
export function equalSecrets(a: string, b: string): boolean {
  const left = createHash('sha256').update(a).digest()
  const right = createHash('sha256').update(b).digest()
  return timingSafeEqual(left, right)
}

export function hashOf(secret: string): string {
  return createHash('sha256').update(secret).digest('base64url')
}

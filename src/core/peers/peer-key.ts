import { createHmac } from 'node:crypto'
import { secretsLongEnough } from '../contracts/secret-text.ts'
import type { PeerKey } from '../contracts/world.ts'

/** Derives the TLS key from a secret that both peers know. Releases must agree on this. */
export function peerKeyOf(purpose: string, secret: string): PeerKey {
  const derive = (part: string) => createHmac('sha256', secret).update(`althing peer ${part}/${purpose}`)
  return { id: derive('id').digest('hex').slice(0, 24), bytes: derive('key').digest() }
}

/** Derives a key from each line of a user's secret, so that it can be rotated. Throws `invalid-argument`. */
export function peerKeysOf(purpose: string, secrets: string): PeerKey[] {
  return secretsLongEnough(secrets).map((secret) => peerKeyOf(purpose, secret))
}

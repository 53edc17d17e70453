import { createHmac } from 'node:crypto'
import type { PeerKey } from '../contracts/world.ts'

/** Derives the TLS key from a secret that both peers know. Releases must agree on this. */
export function peerKeyOf(purpose: string, secret: string): PeerKey {
  const derive = (part: string) => createHmac('sha256', secret).update(`althing peer ${part}/${purpose}`)
  return { id: derive('id').digest('hex').slice(0, 24), bytes: derive('key').digest() }
}

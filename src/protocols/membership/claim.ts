// Helpers for claims. A claim is SWIM's unit of gossip: it says that a member is alive, suspect, failed or has left.
import { type Claim, claimStates, type ClaimState, type MemberDetails } from './types.ts'

const rankOf: Readonly<Record<ClaimState, number>> = {
  alive: claimStates.indexOf('alive'),
  suspect: claimStates.indexOf('suspect'),
  failed: claimStates.indexOf('failed'),
  left: claimStates.indexOf('left'),
}

type Stated = Pick<Claim, 'incarnation' | 'state'>

/** Positive if `a` overrides `b`. The order is total, so the result does not depend on the order of arrival. */
export function compareClaims(a: Stated, b: Stated): number {
  return a.incarnation - b.incarnation || rankOf[a.state] - rankOf[b.state]
}

export function isLive({ state }: { readonly state: ClaimState }): boolean {
  return state === 'alive' || state === 'suspect'
}

/** An upper bound on the claim's encoded size. See `message-codec.ts`. */
export function claimBytes({ id, by, details }: Claim): number {
  // The array's header, the incarnation and the state take at most 1, 9 and 1 bytes.
  return 1 + 9 + 1 + textBytes(id) + textBytes(by) + (details === undefined ? 1 : detailsBytes(details))
}

export function tagBytes(tags: Readonly<Record<string, string>>): number {
  let bytes = 0
  for (const [name, value] of Object.entries(tags)) bytes += utf8Bytes(name) + utf8Bytes(value)
  return bytes
}

function detailsBytes({ address, tags, degraded }: MemberDetails): number {
  // A tag's name and value each have a length prefix of at most three bytes.
  return 1 + textBytes(address) + 3 + tagBytes(tags) + 6 * Object.keys(tags).length + textBytes(degraded)
}

export function textBytes(text: string): number {
  return utf8Bytes(text) + 3
}

export function utf8Bytes(text: string): number {
  let bytes = text.length
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i)
    // A surrogate pair counts as six bytes rather than four, so the result is an upper bound.
    if (unit > 0x7f) bytes += unit > 0x7ff ? 2 : 1
  }
  return bytes
}

export function equalDetails(a: MemberDetails, b: MemberDetails): boolean {
  if (a === b) return true
  if (a.address !== b.address || a.degraded !== b.degraded) return false
  const names = Object.keys(a.tags)
  return (
    names.length === Object.keys(b.tags).length &&
    names.every((name) => Object.hasOwn(b.tags, name) && a.tags[name] === b.tags[name])
  )
}

/** A 32-bit hash of a claim (FNV-1a, then mixed). The digest of a set of claims is the XOR of their hashes. */
export function claimDigest({ id, incarnation, state }: Claim): number {
  let hash = 0x811c9dc5 ^ rankOf[state]
  for (let i = 0; i < id.length; i++) hash = Math.imul(hash ^ id.charCodeAt(i), 0x01000193)
  hash = Math.imul(hash ^ (incarnation | 0), 0x01000193)
  hash = Math.imul(hash ^ Math.floor(incarnation / 2 ** 32), 0x01000193)
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  return (hash ^ (hash >>> 13)) >>> 0
}

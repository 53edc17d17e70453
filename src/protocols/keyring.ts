import type { NodeId } from './raft/types.ts'

/** Signs and verifies messages with one member's private keys and its peers' public keys, deterministically. */
export interface Keyring {
  /** Signs data so that any member can verify it. This is about 50 times slower than a MAC. */
  sign(data: Uint8Array): Uint8Array
  /** Verifies a signature. Returns `false` if it is wrong or malformed, or the signer is unknown. */
  verify(signer: NodeId, data: Uint8Array, signature: Uint8Array): boolean
  /**
   * Computes a MAC with the key shared with `peer`, or returns `undefined` for an unknown peer. Both
   * directions use the same key, so `data` must identify the sender.
   */
  mac(peer: NodeId, data: Uint8Array): Uint8Array | undefined
}

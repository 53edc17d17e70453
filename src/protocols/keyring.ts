import type { NodeId } from './raft/types.ts'

/**
 * Signs and verifies messages with one member's private keys and its peers' public keys, deterministically.
 */
export interface Keyring {
  /** A signature that any member can check and pass on. It costs about fifty times a MAC. */
  sign(data: Uint8Array): Uint8Array
  /** Verifies a signature. Returns `false` if it is wrong or malformed, or the signer is unknown. */
  verify(signer: NodeId, data: Uint8Array, signature: Uint8Array): boolean
  /** A MAC under the key that only this member and `peer` have. It is the same in both directions, so `data` must name the sender. `undefined` for an unknown peer. */
  mac(peer: NodeId, data: Uint8Array): Uint8Array | undefined
}

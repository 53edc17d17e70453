/** Encryption that also authenticates (AES-256-GCM, NIST SP 800-38D): 32-byte keys, 12-byte nonces that are never used twice with one key. */
export interface AuthenticatedCipher {
  /** The ciphertext and its tag. */
  seal(key: Uint8Array, nonce: Uint8Array, plain: Uint8Array, bound: Uint8Array): Uint8Array
  /** `undefined` when it was not sealed so: another key, other bound data, or changed bytes. */
  open(key: Uint8Array, nonce: Uint8Array, sealed: Uint8Array, bound: Uint8Array): Uint8Array | undefined
}

/** A master key: 32 bytes under a name of 1..64 characters. */
export interface MasterKey {
  readonly id: string
  readonly bytes: Uint8Array
}

export interface SecretKeys {
  readonly cipher: AuthenticatedCipher
  /** The first one seals; all of them open. */
  readonly keys: readonly MasterKey[]
}

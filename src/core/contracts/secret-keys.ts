/** Authenticated encryption (AES-256-GCM, NIST SP 800-38D). Keys have 32 bytes; 12-byte nonces must never repeat. */
export interface AuthenticatedCipher {
  /** Encrypts `plain` with `bound` as associated data, and returns the ciphertext and its tag. */
  seal(key: Uint8Array, nonce: Uint8Array, plain: Uint8Array, bound: Uint8Array): Uint8Array
  /** Decrypts a message. Returns `undefined` if the key, associated data or ciphertext does not match. */
  open(key: Uint8Array, nonce: Uint8Array, sealed: Uint8Array, bound: Uint8Array): Uint8Array | undefined
}

/** A master key: 32 bytes under a name of 1..64 characters. */
export interface MasterKey {
  readonly id: string
  readonly bytes: Uint8Array
}

export interface SecretKeys {
  readonly cipher: AuthenticatedCipher
  /** The master keys. The first encrypts, and all can decrypt. */
  readonly keys: readonly MasterKey[]
}

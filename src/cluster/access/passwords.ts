import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { Random } from '../../core/contracts/world.ts'
import type { PasswordHash } from './records.ts'
import { equalSecrets } from './token.ts'

/** Hashes passwords without blocking the event loop. */
export interface KeyDerivation {
  /** scrypt (RFC 7914); resolves with 32 bytes. */
  scrypt(
    password: string,
    salt: Uint8Array,
    parameters: { readonly cost: number; readonly blockSize: number; readonly parallelization: number },
  ): Promise<Uint8Array>
}

/** The scrypt parameters. One hash takes about 60 ms and 32 MiB on a machine of 2024. */
const parameters = { cost: 2 ** 15, blockSize: 8, parallelization: 1 } as const
/** The most hashes at a time. Each takes memory, and a thread of the pool that also serves disk I/O. */
const maxConcurrency = 2
const maxWaiting = 64
const minPasswordBytes = 8
const maxPasswordBytes = 1_024

/** Hashes and verifies passwords, with bounded concurrency. */
export class Passwords {
  readonly #derivation: KeyDerivation
  readonly #random: Random
  readonly #waiting: (() => void)[] = []
  #running = 0

  constructor(derivation: KeyDerivation, random: Random) {
    this.#derivation = derivation
    this.#random = random
  }

  /** Rejects with `invalid-argument` if the password is too short or too long, or with `overloaded`. */
  async hash(password: string): Promise<PasswordHash> {
    const bytes = Buffer.byteLength(password)
    if (bytes < minPasswordBytes || bytes > maxPasswordBytes) {
      throw invalidArgument(
        'password',
        `${bytes} bytes long`,
        `${minPasswordBytes} to ${maxPasswordBytes} bytes long`,
      )
    }
    const salt = this.#random.bytes(16)
    const derived = await this.#derive(password, salt, parameters)
    return {
      algorithm: 'scrypt',
      ...parameters,
      salt: Buffer.from(salt).toString('base64url'),
      hash: Buffer.from(derived).toString('base64url'),
    }
  }

  /** Takes equally long for an unknown user, who has no hash. Rejects with `overloaded`. */
  async matches(password: string, expected: PasswordHash | undefined): Promise<boolean> {
    if (Buffer.byteLength(password) > maxPasswordBytes) return false
    const salt = expected === undefined ? new Uint8Array(16) : Buffer.from(expected.salt, 'base64url')
    const derived = await this.#derive(password, salt, expected ?? parameters)
    return expected !== undefined && equalSecrets(Buffer.from(derived).toString('base64url'), expected.hash)
  }

  async #derive(
    password: string,
    salt: Uint8Array,
    { cost, blockSize, parallelization }: Pick<PasswordHash, 'cost' | 'blockSize' | 'parallelization'>,
  ): Promise<Uint8Array> {
    if (this.#running >= maxConcurrency) await this.#waitForSlot()
    else this.#running++
    try {
      return await this.#derivation.scrypt(password, salt, { cost, blockSize, parallelization })
    } finally {
      const next = this.#waiting.shift()
      // Pass the slot straight to the next waiter, so the count stays the same.
      if (next === undefined) this.#running--
      else next()
    }
  }

  #waitForSlot(): Promise<void> {
    if (this.#waiting.length >= maxWaiting) {
      throw refusal(
        'overloaded',
        `${maxWaiting} sign-ins are already waiting for a password check; retry later`,
        { retryAfterMs: 1_000 },
      )
    }
    return new Promise((resolve) => this.#waiting.push(resolve))
  }
}

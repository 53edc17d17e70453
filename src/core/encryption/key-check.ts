// Compares a client's keys with those that its store uses, and decides with which key the client writes.
//
//     role          no record          record
//     application   lists its key      lists its key, and must have all the others
//     operator      writes plain       writes with a listed key that it has
//
// So a command never turns encryption on for the applications behind their back.
import { detached } from '../base/async-context.ts'
import { type AlthingError, ifError, isAlthingError, refusal, unchanged } from '../contracts/errors.ts'
import type { CallOptions, Store } from '../contracts/store.ts'
import type { World } from '../contracts/world.ts'
import { changeKeysInUse, keyRecordKey, type KeysInUse, readKeysInUse } from './key-record.ts'
import type { Keyring } from './keyring.ts'

export interface KeyCheckOptions {
  readonly role: 'application' | 'operator'
  /** True if the list of keys starts with `none`. */
  readonly writesPlain?: boolean | undefined
}

/** A client that is in use reads the record again after this long. An operator's may run on a node for months. */
const recheckMs = { application: 60_000, operator: 2_000 }
/** Values with an unknown key cause a read at most this often. */
const minRecheckMs = 1_000
const maxUnknownKeys = 100

const giveKeys = "pass the option 'encryption' to open(), or set ALTHING_ENCRYPTION_KEYS"

export function missingKey(id: string, subject: string, isMissingKey = true): AlthingError {
  const message = `${subject} is encrypted with the key ${JSON.stringify(id.slice(0, 64))}, which this process does not have; ${giveKeys}`
  return refusal('permission-denied', message, { key: id, isMissingKey })
}

/** True if this process lacks a key that others have, so that they may well succeed. */
export function isMissingKey(error: unknown): boolean {
  return isAlthingError(error, 'permission-denied') && error.details?.['isMissingKey'] === true
}

export class KeyCheck {
  /** Called once, if a running application finds that it cannot read all of the store's values. */
  onLockedOut: ((error: AlthingError) => void) | undefined
  /** Why an application cannot read all of the store's values. */
  lockedOut: AlthingError | undefined
  readonly #store: Store
  readonly #world: World
  readonly #keyring: Keyring
  readonly #options: KeyCheckOptions
  #inUse: KeysInUse | undefined
  #keyId: string | undefined
  #checkedMs = -Infinity
  #isChecking = false
  #checksBegun = 0
  /** The number of the check that has read `#inUse`. */
  #lastCheck = 0
  /** For each key that this client lacks: how many checks had begun when a value first named it. */
  readonly #unknownKeys = new Map<string, number>()

  constructor(store: Store, world: World, keyring: Keyring, options: KeyCheckOptions) {
    this.#store = store
    this.#world = world
    this.#keyring = keyring
    this.#options = options
  }

  get logger(): World['logger'] {
    return this.#world.logger
  }

  /** The keys in use at the last check. */
  get inUse(): KeysInUse | undefined {
    return this.#inUse
  }

  /** Await the result before a write. It is `undefined` if there is nothing to wait for. */
  ready(call?: CallOptions): Promise<void> | undefined {
    const { role } = this.#options
    const isFresh = role === 'application' || !this.#isOlderThan(recheckMs[role])
    if (this.#inUse !== undefined && isFresh) return undefined
    return this.check({ signal: call?.signal, timeoutMs: call?.timeoutMs }).catch(unchanged)
  }

  /** The key for a new value, or `undefined` to write it plain. Throws if this client must not write values. */
  writingKey(): string | undefined {
    if (this.#isOlderThan(recheckMs[this.#options.role])) this.#checkLater()
    if (this.#inUse === undefined)
      throw refusal('unavailable', 'the store has not yet said whether it is encrypted; try again')
    if (this.#keyId !== undefined || this.#inUse.size === 0 || this.#options.writesPlain) return this.#keyId
    throw this.lockedOut ?? missingKey(this.#inUse.keys().next().value as string, 'this store')
  }

  /** Call it for a value whose key this client lacks. That value may also be damaged, so only the record decides. */
  noteUnknownKey(): void {
    // A client that has written plain values must ask the store before it writes another.
    const wasUnaware = this.#inUse?.size === 0
    if (wasUnaware) this.#inUse = undefined
    if (wasUnaware || this.#isOlderThan(minRecheckMs)) this.#checkLater()
  }

  /** The error for such a value. If a later check does not find its key either, no other process could open it. */
  unknownKey(id: string, subject: string): AlthingError {
    if (this.#unknownKeys.size > maxUnknownKeys) this.#unknownKeys.clear()
    const isChecked = this.#lastCheck > this.#unknownKeys.getOrInsert(id, this.#checksBegun)
    const isLost = isChecked && this.#inUse?.has(id) !== true
    this.noteUnknownKey()
    if (!isChecked) this.#checkLater()
    return missingKey(id, subject, !isLost)
  }

  async check(call?: CallOptions): Promise<void> {
    const { role, writesPlain } = this.#options
    const number = ++this.#checksBegun
    const startMs = this.#world.clock.monotonicMs()
    const ownId = writesPlain ? undefined : this.#keyring.ids[0]
    // Without keys, a role that may not read the record belongs to a store that has never needed one.
    const isKnownEmpty = number === 1 && this.#store.control?.openedUnencrypted === true
    const read = isKnownEmpty ? Promise.resolve<KeysInUse>(new Map()) : readKeysInUse(this.#store, call)
    let inUse = (await (ownId === undefined ? read.catch(ifError('permission-denied')) : read)) ?? new Map()
    if (role === 'application' && ownId !== undefined && !inUse.has(ownId) && !this.#problemWith(inUse))
      inUse = await this.#list(ownId, call)
    const usable = this.#keyring.ids.filter((id) => inUse.get(id) === this.#keyring.fingerprint(id))
    this.#inUse = inUse
    this.#checkedMs = startMs
    this.#lastCheck = number
    this.#keyId = writesPlain ? undefined : usable[0]
    const problem = role === 'application' ? this.#problemWith(inUse) : undefined
    const isNew = problem !== undefined && this.lockedOut === undefined
    this.lockedOut = problem
    if (isNew) this.onLockedOut?.(problem)
  }

  async #list(id: string, call?: CallOptions): Promise<KeysInUse> {
    const add = (keys: Map<string, string>): void => void keys.getOrInsert(id, this.#keyring.fingerprint(id))
    const listed = await changeKeysInUse(this.#store, add, call).catch(ifError('permission-denied'))
    if (listed !== undefined) return listed
    const message = `the store does not use the encryption key "${id}" yet, and this role may not add it; run \`althing encryption reseal\` with these keys first, or let the role write ${keyRecordKey}`
    throw refusal('permission-denied', message, { key: id })
  }

  #problemWith(inUse: KeysInUse): AlthingError | undefined {
    for (const [id, fingerprint] of inUse) {
      if (!this.#keyring.has(id) && this.#keyring.ids.length === 0) return missingKey(id, 'this store')
      const advice = this.#keyring.has(id)
        ? `this process has another key under that id; check the option 'encryption' and ALTHING_ENCRYPTION_KEYS`
        : 'this process does not have it; keep it in the list until `althing encryption reseal` has retired it'
      if (!this.#keyring.has(id) || this.#keyring.fingerprint(id) !== fingerprint)
        return refusal('permission-denied', `the store uses the encryption key "${id}", but ${advice}`, {
          key: id,
          isMissingKey: true,
        })
    }
    return undefined
  }

  #isOlderThan(ms: number): boolean {
    return this.#world.clock.monotonicMs() - this.#checkedMs > ms
  }

  /** A check that fails is repeated at the next use. The caller's own calls report the outage. */
  #checkLater(): void {
    if (this.#isChecking) return
    this.#isChecking = true
    void detached(() => this.check())
      .catch(() => {})
      .finally(() => (this.#isChecking = false))
  }
}

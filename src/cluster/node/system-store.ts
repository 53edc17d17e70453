import type { AppliedKeys } from '../access/access-state.ts'
import { noSession } from '../store/command-store.ts'
import { bytesFromText, prefixRange, textFromBytes } from '../../core/base/bytes.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { Compare, KeyValue, Operation } from '../../core/contracts/store.ts'
import { encodeCommand } from '../../core/model/codec.ts'
import { eventKey } from '../../core/model/key-space.ts'
import type { StoreCommand } from '../../core/model/types.ts'
import type { StoreHost } from '../store/store-host.ts'
import { unwrapReply } from '../store/unwrap-reply.ts'

/** A system key and its decoded JSON value. */
export interface SystemEntry<T> {
  readonly key: string
  readonly value: T
  /** The revision of the key's last change, or 0 if it does not exist. */
  readonly modRevision: number
}

/** A conditional write to a system key. A value of `undefined` deletes the key. */
export interface SystemChange {
  readonly key: string
  readonly value: unknown
  /** The mod revision that the key must have, or 0 if it must not exist. If absent, the write is unconditional. */
  readonly modRevision?: number
}

/**
 * The cluster's metadata, stored in the default store under keys that begin with a zero byte. Reads use the
 * local replica, and writes need the leader.
 */
export class SystemStore {
  readonly #host: StoreHost

  constructor(host: StoreHost) {
    this.#host = host
  }

  /** Reads a key from the local replica, which may lag behind the leader. */
  get<T>(key: string): SystemEntry<T> | undefined {
    const kv = this.#host.model.range({ key }).kvs[0]
    return kv === undefined ? undefined : entryOf<T>(kv)
  }

  list<T>(prefix: string): SystemEntry<T>[] {
    return allUnder(this.#host, prefix).map((kv) => entryOf<T>(kv))
  }

  /**
   * Calls `changed` immediately, after each change under `prefix`, and after a snapshot is installed. Read
   * the new values with `get` or `list`.
   */
  follow(prefix: string, changed: () => void): void {
    this.#host.onSystemChange((events) => {
      if (events === undefined || events.some((event) => eventKey(event).startsWith(prefix))) changed()
    })
    changed()
  }

  /** Calls `changed` synchronously when a system key changes, or a snapshot replaces the state. */
  onChange(changed: () => void): void {
    this.#host.onSystemChange(changed)
  }

  /**
   * Applies all changes atomically. Resolves with false after a concurrent change. Rejects with `unavailable`
   * if this node is not the leader.
   */
  change(changes: readonly SystemChange[]): Promise<boolean> {
    const compare = changes.flatMap(({ key, modRevision }): Compare[] =>
      modRevision === undefined ? [] : [{ target: 'modRevision', key, op: '=', value: modRevision }],
    )
    const then = changes.map(
      ({ key, value }): Operation =>
        value === undefined
          ? { op: 'delete', key }
          : { op: 'put', key, value: bytesFromText(JSON.stringify(value)), lease: 0 },
    )
    return this.transact(compare, then)
  }

  /** Like {@link change}, but with arbitrary conditions and operations. */
  transact(compare: readonly Compare[], then: readonly Operation[]): Promise<boolean> {
    const command: StoreCommand = { ...noSession, type: 'txn', compare, then, else: [] }
    return new Promise((resolve, reject) => {
      this.#host.mutate(encodeCommand(command), command, (error, reply) => {
        try {
          if (error !== undefined || reply === undefined) throw error ?? noReply()
          resolve(unwrapReply(reply, 'txn').reply.succeeded)
        } catch (cause) {
          reject(cause as AlthingError)
        }
      })
    })
  }
}

function entryOf<T>({ key, value, modRevision }: KeyValue): SystemEntry<T> {
  return { key, value: JSON.parse(textFromBytes(value)) as T, modRevision }
}

function noReply(): AlthingError {
  return new AlthingError('internal', 'internal error: the store applied a command, but produced no reply', {
    outcome: 'unknown',
  })
}

/** Reads all keys under a prefix from the local replica, in as many pages as needed. */
export function allUnder({ model }: { readonly model: AppliedKeys }, prefix: string): KeyValue[] {
  const { end } = prefixRange(prefix)
  let all: KeyValue[] = []
  for (let key = prefix; ;) {
    const { kvs, more } = model.range({ key, end })
    all = all.concat(kvs)
    if (!more || kvs.length === 0) return all
    key = `${kvs.at(-1)?.key}\0`
  }
}

import type { ByteString } from '../../core/base/bytes.ts'
import { followRange } from '../../core/block/range-follower.ts'
import type { StoreParts } from '../../core/block/store-parts.ts'
import { type ElectionKeys, type ElectionView, electionView } from './election-view.ts'

type Listener = (view: ElectionView, revision: number) => void

interface Followed {
  readonly listeners: Set<Listener>
  readonly stop: AbortController
  readonly ended: Promise<void>
  newest: { readonly view: ElectionView; readonly revision: number } | undefined
}

/** Shares one watch for each election among all the candidates in this process. */
export class ElectionViews {
  readonly #dependencies: StoreParts
  readonly #followed = new Map<ByteString, Followed>()

  constructor(dependencies: StoreParts) {
    this.#dependencies = dependencies
  }

  /** Calls the listener with the latest view and each change, until the signal fires. Rejects like `followRange`. */
  async follow(keys: ElectionKeys, signal: AbortSignal, listener: Listener): Promise<void> {
    if (signal.aborted) return
    const followed = this.#followed.get(keys.range.key) ?? this.#start(keys)
    const left = Promise.withResolvers<void>()
    const onLeave = (): void => left.resolve()
    signal.addEventListener('abort', onLeave, { once: true })
    followed.listeners.add(listener)
    const { newest } = followed
    if (newest !== undefined) listener(newest.view, newest.revision)
    try {
      await Promise.race([left.promise, followed.ended])
    } finally {
      signal.removeEventListener('abort', onLeave)
      followed.listeners.delete(listener)
      if (followed.listeners.size === 0) this.#end(keys, followed)
    }
  }

  #start(keys: ElectionKeys): Followed {
    const stop = new AbortController()
    const listeners = new Set<Listener>()
    const ended = followRange({
      ...this.#dependencies,
      range: keys.range,
      signal: stop.signal,
      onState: ({ kvs, revision }) => {
        const view = electionView(keys, kvs)
        followed.newest = { view, revision }
        for (const listener of [...listeners]) listener(view, revision)
      },
    })
    const followed: Followed = { listeners, stop, ended, newest: undefined }
    this.#followed.set(keys.range.key, followed)
    // After a failure, the next caller starts a new watch.
    ended.catch(() => this.#end(keys, followed))
    return followed
  }

  #end(keys: ElectionKeys, followed: Followed): void {
    followed.stop.abort()
    if (this.#followed.get(keys.range.key) === followed) this.#followed.delete(keys.range.key)
  }
}

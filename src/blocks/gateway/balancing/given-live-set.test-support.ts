import type { LiveSet, LiveSetState, ServiceInstance } from '../../discovery/discovery-types.ts'

/** A live set that is told what it knows. */
export class GivenLiveSet implements LiveSet {
  readonly service = 'agora'
  readonly ready = Promise.resolve()
  current: LiveSetState = { instances: [], stale: true, revision: 0 }
  isClosed = false
  #listeners = new Set<(state: LiveSetState) => void>()

  set(instances: readonly ServiceInstance[]): void {
    this.current = { instances, stale: false, revision: this.current.revision + 1 }
    for (const listener of this.#listeners) listener(this.current)
  }

  get changes(): AsyncIterable<LiveSetState> {
    throw new Error('this instance list cannot be iterated; use subscribe()')
  }

  subscribe(listener: (state: LiveSetState) => void): () => void {
    this.#listeners.add(listener)
    listener(this.current)
    return () => this.#listeners.delete(listener)
  }

  close(): void {
    this.isClosed = true
  }
}

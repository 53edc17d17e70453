import { type KeySpan, prefixRange } from '../../../base/bytes.ts'
import type { KeyValue, WatchEvent } from '../../../contracts/store.ts'
import type { Timer, World } from '../../../contracts/world.ts'
import { nodeFrom, type PathRead, pathRead, type TreeNode } from '../../../coordination/tree/tree-node.ts'
import {
  besideRange,
  childrenRange,
  nodeKey,
  nodesPrefix,
  parentOf,
  pathOf,
  treePrefix,
} from '../../../coordination/tree/tree-path.ts'
import type { StoreHost } from '../../../engines/core/store-host.ts'
import type { Watcher } from '../../../engines/core/watch-hub.ts'

/** A copy that has not caught up by itself after so long asks the leader, which fails if there is none. */
const catchUpMs = 200

/** The tree in this node's own copy of the store, which may be behind. Nobody's rights are checked here. */
export class TreeCopy {
  /**
   * By parent: the revision at which a child on a lease last went. The end of a lease writes nothing, so this is part of `pzxid` until the sweeper has
   * stored it and takes it out.
   */
  readonly ended = new Map<string, number>()
  readonly #world: World
  readonly #host: StoreHost
  readonly #watcher: Watcher
  #waiting: { readonly revision: number; readonly resolve: (after?: Promise<void>) => void }[] = []
  #timer: Timer | undefined

  constructor(world: World, host: StoreHost) {
    this.#world = world
    this.#host = host
    const request = {
      ...prefixRange(treePrefix),
      previous: true,
      fromRevision: host.model.compactRevision + 1,
    }
    this.#watcher = host.watches.add(request, {
      push: (batch) => {
        if (batch.kind === 'events') this.#noteEnds(batch.events)
        if (this.#waiting.length > 0) this.#wake()
        return true
      },
    })
  }

  get revision(): number {
    return this.#host.model.revision
  }

  /** Now, or at an earlier revision. */
  read(path: string, revision?: number): PathRead {
    const { model } = this.#host
    const [node] = model.range({ key: nodeKey(path), revision }).kvs
    const { key, end } = besideRange(path)
    const beside = model.range({ key, end, revision }).kvs
    // Only a node that has had children has a counter.
    if (beside[0]?.key !== key) return pathRead(node, beside, 0)
    const endedAt = this.ended.get(path) ?? 0
    const read = pathRead(node, beside, this.count(childrenRange(path), revision))
    return endedAt === 0 || endedAt > (revision ?? endedAt) ? read : { ...read, endedAt }
  }

  node(path: string): TreeNode | undefined {
    return nodeFrom(path, this.read(path))
  }

  count({ key, end }: KeySpan, revision?: number): number {
    return this.#host.model.range({ key, end, revision, countOnly: true, limit: 1 }).count
  }

  /** However many they are, without their values. */
  keysIn({ key, end }: KeySpan): readonly KeyValue[] {
    let page = this.#host.model.range({ key, end, keysOnly: true })
    let { kvs } = page
    while (page.more) {
      page = this.#host.model.range({ key: `${kvs.at(-1)?.key}\u0000`, end, keysOnly: true })
      kvs = kvs.concat(page.kvs)
    }
    return kvs
  }

  /** Resolves when the copy holds every write that was acknowledged before the call. */
  sync(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#host.group.readBarrier((error) => (error === undefined ? resolve() : reject(error)))
    })
  }

  /** Resolves when the copy holds a committed change of the tree. It usually does, or will in a moment, without being asked. */
  reach(revision: number): Promise<void> | undefined {
    if (this.revision >= revision) return undefined
    this.#timer ??= this.#world.timers.after(catchUpMs, () => this.#stopWaiting())
    return new Promise((resolve) => this.#waiting.push({ revision, resolve }))
  }

  close(): void {
    this.#watcher.close()
    this.#timer?.cancel()
    this.#stopWaiting()
  }

  #stopWaiting(): void {
    this.#timer = undefined
    for (const { resolve } of this.#waiting.splice(0)) resolve(this.sync())
  }

  #wake(): void {
    const { revision } = this
    for (const each of this.#waiting) if (each.revision <= revision) each.resolve()
    this.#waiting = this.#waiting.filter((each) => each.revision > revision)
  }

  #noteEnds(events: readonly WatchEvent[]): void {
    for (const event of events) {
      if (event.type !== 'delete' || event.previous?.lease === 0 || !event.key.startsWith(nodesPrefix))
        continue
      const path = pathOfNode(event.key)
      if (path !== undefined) this.ended.set(parentOf(path), event.modRevision)
    }
  }
}

/** Undefined for a key that somebody wrote by hand, and that is no node's. */
export function pathOfNode(key: string): string | undefined {
  try {
    const path = pathOf(key, nodesPrefix)
    return nodeKey(path) === key ? path : undefined
  } catch {
    return undefined
  }
}

// The tree's background work: it deletes expired containers and TTL znodes, and stores when ephemeral children ended.
// Every endpoint runs it at its own moment, and conditions make each change happen once.
import { prefixRange } from '../../core/base/bytes.ts'
import { deleteKey, isAsRead } from '../../core/block/key-operations.ts'
import { reportFailure } from '../../core/contracts/background-failure.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { encodeLeft, isExpired, needsSweep, nodeFrom } from '../../blocks/tree/tree-node.ts'
import { containerKey, containersPrefix, nodeKey, nodesPrefix, noteKey } from '../../blocks/tree/tree-path.ts'
import type { EndpointStore } from '../endpoints/endpoint-host.ts'
import { pathOfNode, type TreeReplica } from './znodes-copy.ts'
import type { TreeWriter } from './znodes-writer.ts'

const noteEndsEveryMs = 1_000
/** How many paths are handled together, in one turn of the event loop. */
const pathsAtOnce = 100

export interface SweeperOptions {
  readonly world: World
  readonly replica: TreeReplica
  readonly writer: TreeWriter
  /** The store, with the node's own permissions. */
  readonly store: EndpointStore
  readonly sweepMs: number
}

export class TreeSweeper {
  readonly #options: SweeperOptions
  readonly #closing = new AbortController()

  constructor(options: SweeperOptions) {
    this.#options = options
    const { replica, sweepMs } = options
    const parentsOfEnded = (): string[] => [...replica.ended.keys()]
    const marked = (): readonly string[] => this.#marked()
    void this.#repeat(noteEndsEveryMs, parentsOfEnded, (path) => this.#noteEnd(path))
    void this.#repeat(sweepMs, marked, (path) => this.#sweep(path))
  }

  close(): void {
    this.#closing.abort()
  }

  async #repeat(
    everyMs: number,
    list: () => readonly string[],
    work: (path: string) => Promise<void>,
  ): Promise<void> {
    const { world } = this.#options
    const { signal } = this.#closing
    while (!signal.aborted) {
      const jitteredMs = everyMs * (0.75 + world.random.float() / 4)
      await pause(world, jitteredMs, signal)
      const paths = signal.aborted ? [] : list()
      for (let from = 0; from < paths.length && !signal.aborted; from += pathsAtOnce) {
        const outcomes = await Promise.allSettled(paths.slice(from, from + pathsAtOnce).map(work))
        const failed = outcomes.find((each) => each.status === 'rejected')
        const message = 'could not remove expired znodes; trying again at the next interval'
        if (failed !== undefined) reportFailure(world, message, failed.reason)
        await pause(world, 0, signal)
      }
    }
  }

  /** Lists the containers and TTL znodes, deepest first, since deleting those may empty their parents. */
  #marked(): readonly string[] {
    const marks = this.#options.replica.keysIn(prefixRange(containersPrefix))
    return marks
      .flatMap(({ key }) => pathOfNode(nodesPrefix + key.slice(containersPrefix.length)) ?? [])
      .reverse()
  }

  async #sweep(path: string): Promise<void> {
    const { world, replica, writer, store } = this.#options
    const read = replica.read(path)
    const node = nodeFrom(path, read)
    if (node === undefined || !needsSweep(node)) {
      // Stored data may still have the mark of a deleted TTL znode.
      await store.txn({
        compare: [isAsRead(nodeKey(path), read.node)],
        then: [deleteKey(containerKey(path))],
      })
    } else if (isExpired(node, world.clock.wallMs())) {
      // A refusal means that another endpoint was faster, or that the znode is in use again.
      await writer.commit({ store, changes: [(plan) => [plan.apply({ op: 'expire', path })]] })
    }
  }

  /** Stores when an ephemeral child ended, in the parent's `left` key, so its `pzxid` outlasts the store's history. */
  async #noteEnd(path: string): Promise<void> {
    const { replica, store } = this.#options
    const { endedAt = 0, ...read } = replica.read(path)
    const node = nodeFrom(path, read)
    const isStored = node === undefined || Math.max(node.pzxid, node.czxid) >= endedAt
    if (isStored) return void replica.ended.delete(path)
    const key = noteKey(path, 'left')
    await store.txn({
      compare: [
        { target: 'createRevision', key: nodeKey(path), op: '=', value: read.node?.createRevision ?? 0 },
        isAsRead(key, read.left),
      ],
      then: [{ op: 'put', key, value: encodeLeft(endedAt) }],
    })
  }
}

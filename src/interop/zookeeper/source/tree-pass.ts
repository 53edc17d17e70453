// One pass that reads ZooKeeper's nodes, and makes the copy equal to them. Its methods reject once `signal` fires.
import { refusal } from '../../../core/contracts/errors.ts'
import { checkPath, depthOf, isPath, parentOf } from '../../../blocks/tree/tree-path.ts'
import type { RestoredNode } from '../../../blocks/tree/tree-plan.ts'
import type { WireStat } from '../records.ts'
import type { SourceNode, SourceSession } from './source-session.ts'
import type { TreeCopy, Wanted } from './tree-copy.ts'
import type { Tally } from '../../../server/migration/cut-over.ts'

/** A fingerprint of each migrated node, by path. It changes whenever the node or its list of children does. */
export type Stamps = ReadonlyMap<string, string>

export interface TreePassOptions {
  readonly session: SourceSession
  readonly copy: TreeCopy
  readonly top: string
  readonly signal?: AbortSignal | undefined
}

/** Each read may return 1 MiB. */
const readsAtOnce = 128
const allPermissions = 0b11111

export class TreePass {
  readonly tally: Tally = { keys: 0, bytes: 0, leased: 0, differences: 0 }
  readonly stamps = new Map<string, string>()
  readonly #options: TreePassOptions

  constructor(options: TreePassOptions) {
    this.#options = options
  }

  /** Visits all nodes from the top down. A node whose stamp is `known` is not read again. */
  async walk(known: Stamps | undefined, onProgress: () => void): Promise<void> {
    const { session, top } = this.#options
    const waiting = [top]
    while (waiting.length > 0) {
      const paths = waiting.splice(-readsAtOnce)
      const stats = await this.#visit(paths, known)
      const parents = paths.filter((_, index) => (stats[index]?.numChildren ?? 0) > 0)
      for (const children of await Promise.all(parents.map((path) => session.children(path))))
        for (const child of children) waiting.push(child)
      onProgress()
    }
  }

  /** Visits only these nodes, parents first. */
  async visit(paths: readonly string[]): Promise<void> {
    const topFirst = paths.toSorted((a, b) => depthOf(a) - depthOf(b))
    for (let from = 0; from < topFirst.length; from += readsAtOnce)
      await this.#visit(topFirst.slice(from, from + readsAtOnce))
  }

  /** Deletes those of the copy's `paths` that the walk has not seen. They must be ordered level by level. */
  async sweep(paths: readonly string[]): Promise<void> {
    const gone = paths.filter((path) => !this.stamps.has(path)).toReversed()
    const deletions = gone.map((path) => ({ path, node: undefined }))
    this.tally.differences += await this.#options.copy.makeEqual(deletions)
  }

  /** Copies these nodes, or deletes them in the copy if they are gone. Returns the stats of those that exist. */
  async #visit(paths: readonly string[], known?: Stamps): Promise<(WireStat | undefined)[]> {
    const { session, copy, signal } = this.#options
    signal?.throwIfAborted()
    const stats = await Promise.all(paths.map((path) => this.#persistentStat(path)))
    const wanted = await Promise.all(
      paths.map(async (path, index): Promise<Wanted | undefined> => {
        const stat = stats[index]
        if (stat === undefined) return isPath(path) ? { path, node: undefined } : undefined
        if (known?.get(path) === stampOf(stat)) return undefined
        const node = await session.node(path)
        this.tally.bytes += node?.stat.dataLength ?? 0
        if (node?.stat.ephemeralOwner === 0n) return { path, node: restoredOf(path, node) }
        // The node was deleted between the two reads. Children that it gets later must not count as copied.
        stats[index] = undefined
        return { path, node: undefined }
      }),
    )
    this.tally.differences += await copy.makeEqual(wanted.filter((each) => each !== undefined))
    return stats
  }

  /** Returns a node's stat, or `undefined` if it is missing or ephemeral. */
  async #persistentStat(path: string): Promise<WireStat | undefined> {
    const { session, top } = this.#options
    const stat = await session.stat(path)
    if (stat?.ephemeralOwner !== 0n) {
      if (path === top) throw noTop(session.fullPath(top))
      if (stat !== undefined) this.tally.leased++
      return undefined
    }
    assertFits(path)
    this.tally.keys++
    this.stamps.set(path, stampOf(stat))
    return stat
  }
}

export function noTop(path: string): Error {
  return refusal('not-found', `ZooKeeper has no persistent node ${path}`, { path })
}

/** Lists the ancestors of `path` from the top down, without the root. */
export function ancestorsOf(path: string): string[] {
  const parent = parentOf(path)
  return parent === '/' ? [] : [...ancestorsOf(parent), parent]
}

function assertFits(path: string): void {
  try {
    checkPath(path)
  } catch (error) {
    const message = `node ${path} does not fit the new store: ${(error as Error).message}`
    throw refusal('too-large', message, { path })
  }
}

function stampOf({ czxid, mzxid, pzxid, aversion }: WireStat): string {
  return [czxid, mzxid, pzxid, aversion].join(' ')
}

/** Converts a node for the tree block. Containers and TTL nodes look persistent to a client, and are copied as such. */
function restoredOf(path: string, { data, acl, stat }: SourceNode): RestoredNode {
  const { ctime, mtime, version, aversion, cversion, numChildren } = stat
  const isOpen = acl.length === 1 && acl[0]?.scheme === 'world' && acl[0].perms === allPermissions
  // `cversion` is twice the number of children ever created, minus those left. It overflows from 2^30 on.
  const births = (cversion + numChildren) >>> 1
  return { path, data, acl: isOpen ? undefined : acl, ctime, mtime, version, aversion, births }
}

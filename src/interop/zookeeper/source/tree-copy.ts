// Writes ZooKeeper's nodes into the tree block of the new store. It leaves that store's ephemeral nodes alone.
import { equalBytes } from '../../../core/base/bytes.ts'
import { AlthingError, isAlthingError } from '../../../core/contracts/errors.ts'
import { readPaths } from '../../../blocks/tree/tree-commit.ts'
import { noData, nodeFrom, type PathRead, type TreeNode } from '../../../blocks/tree/tree-node.ts'
import { childrenRange, nodesPrefix, parentOf, pathOf } from '../../../blocks/tree/tree-path.ts'
import { type RestoredNode, TreePlan } from '../../../blocks/tree/tree-plan.ts'
import { transactionOf } from '../../../blocks/tree/tree-transaction.ts'
import { patiently } from '../../../server/migration/patiently.ts'
import type { MigrationTarget } from '../../../server/migration/take-over.ts'
import { type Change, split, type TargetWriter } from '../../../server/migration/target-writer.ts'

/** The node that ZooKeeper has at a path, if any. */
export interface Wanted {
  readonly path: string
  readonly node: RestoredNode | undefined
}

/** New nodes take two or three writes each, so this many usually fit one transaction. */
const nodesAtOnce = 32
const pageKeys = 1_000

export class TreeCopy {
  readonly #target: MigrationTarget
  readonly #writer: TargetWriter

  constructor(target: MigrationTarget, writer: TargetWriter) {
    this.#target = target
    this.#writer = writer
  }

  /** Returns the number of paths that differed. Parents must precede their children, unless both are deleted. */
  async makeEqual(wanted: readonly Wanted[], atOnce = nodesAtOnce): Promise<number> {
    let differences = 0
    for (let from = 0; from < wanted.length; from += atOnce) {
      const batch = wanted.slice(from, from + atOnce)
      const changed = await this.#transact(batch).catch((error: unknown) => {
        if (!isAlthingError(error, 'too-large')) throw error
        if (batch.length === 1) throw doesNotFit((batch[0] as Wanted).path, error)
      })
      differences += changed ?? (await this.makeEqual(batch, Math.ceil(batch.length / 2)))
    }
    return differences
  }

  /** Applies one batch. Returns `undefined`, and changes nothing, if it does not fit one transaction. */
  async #transact(wanted: readonly Wanted[]): Promise<number | undefined> {
    const { to, world } = this.#target
    const paths = [...new Set(wanted.flatMap(({ path }) => [path, parentOf(path)]))]
    const { reads } = await patiently(world, undefined, () => readPaths(to, paths))
    const plan = new TreePlan({ read: (path) => reads.get(path), nowMs: 0 })
    const differing = wanted.filter(
      ({ path, node }) => !isSame(node, nodeFrom(path, reads.get(path) as PathRead)),
    )
    for (const { path, node } of differing) {
      if (node !== undefined) restore(plan, node)
      // A node's children must go first. That outdates the reads, so start over.
      else if (reads.get(path)?.numChildren !== 0 && (await this.#deleteBelow(path)))
        return await this.#transact(wanted)
      else plan.apply({ op: 'delete', path })
    }
    // Drop the plan's conditions. The writer checks who owns the migration, and a later pass finds other writes.
    const changes = transactionOf(plan, { commutes: false }).then as Change[]
    if (wanted.length > 1 && [...split(changes)].length > 1) return undefined
    if (changes.length > 0) await this.#writer.write(changes, this.#writer.marker)
    return differing.length
  }

  /** Deletes the descendants of `top`, and returns whether there were any. */
  async #deleteBelow(top: string): Promise<boolean> {
    const below = await pathsBelow(this.#target, top)
    return (await this.makeEqual(below.toReversed().map((path) => ({ path, node: undefined })))) > 0
  }
}

/** Lists the descendants of `top` in the new store, level by level, except those on leases. */
export async function pathsBelow({ to, world }: MigrationTarget, top: string): Promise<string[]> {
  const paths: string[] = []
  for (let level = 1; ; level++) {
    const countBefore = paths.length
    const { key: first, end } = childrenRange(top, level)
    for (let key = first, hasMore = true; hasMore;) {
      const page = { key, end, keysOnly: true, limit: pageKeys, skipCount: true }
      const { kvs, more } = await patiently(world, undefined, () => to.range(page))
      for (const kv of kvs) if (kv.lease === 0) paths.push(pathOf(kv.key, nodesPrefix))
      key = `${kvs.at(-1)?.key}\u0000`
      hasMore = more
    }
    if (paths.length === countBefore) return paths
  }
}

/** Ignores a missing parent. It was deleted and created again in the source, so both will be read again. */
function restore(plan: TreePlan, node: RestoredNode): void {
  try {
    plan.apply({ op: 'restore', ...node })
  } catch (error) {
    if (!isAlthingError(error, 'not-found')) throw error
  }
}

function isSame(wanted: RestoredNode | undefined, stored: TreeNode | undefined): boolean {
  if (wanted === undefined) return stored === undefined || stored.lease !== 0
  return (
    stored?.kind === 'persistent' &&
    (['ctime', 'mtime', 'version', 'aversion'] as const).every((field) => stored[field] === wanted[field]) &&
    // The counter of created children never decreases, even if the source deleted and created the node again.
    stored.births >= wanted.births &&
    (stored.data === null) === (wanted.data === null) &&
    equalBytes(stored.data ?? noData, wanted.data ?? noData) &&
    aclText(stored.acl) === aclText(wanted.acl)
  )
}

function aclText(acl: RestoredNode['acl']): string | undefined {
  return acl && JSON.stringify(acl.map(({ perms, scheme, id }) => [perms, scheme, id]))
}

function doesNotFit(path: string, cause: AlthingError): AlthingError {
  const message = `node ${path} does not fit the new store: ${cause.message}`
  return new AlthingError('too-large', message, { outcome: 'none', cause, details: { path } })
}

// Copies a live ZooKeeper's tree into the tree block, and never writes to ZooKeeper. A marker key in the new store
// records the progress, and which run owns the migration. A zxid is ZooKeeper's revision.
// ZooKeeper has no reads at a revision, and replays no events. So each new connection or run compares the whole tree,
// and writes what differs. A watch, set before that, reports which nodes to read again.
import { randomId } from '../../../core/block/names.ts'
import { isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import { isWithin, nodeKey } from '../../../blocks/tree/tree-path.ts'
import { markerKey, type TargetMarker } from '../../../server/migration/marker.ts'
import { patiently } from '../../../server/migration/patiently.ts'
import {
  filledFromElsewhere,
  markerIn,
  type MigrationTarget,
  occupied,
  takeOver,
} from '../../../server/migration/take-over.ts'
import { TargetWriter } from '../../../server/migration/target-writer.ts'
import { SourceSession } from './source-session.ts'
import type { SourceSettings } from './source-settings.ts'
import { pathsBelow, TreeCopy } from './tree-copy.ts'
import { ancestorsOf, noTop, type Stamps, TreePass } from './tree-pass.ts'
import {
  assertOrdered,
  type MigrationProgress,
  type MigrationReport,
  maxPasses,
  stillWritten,
} from '../../../server/migration/cut-over.ts'

export interface ZooKeeperMigrationOptions extends MigrationTarget {
  readonly from: SourceSettings
  /** Replaces the nodes that the new store has there. Default: such a store is refused. */
  readonly replace?: boolean
  readonly progressed?: (progress: ZooKeeperProgress) => void
}

/** `revision` is a zxid, and `keys` are nodes. */
export interface ZooKeeperProgress extends Omit<MigrationProgress, 'step'> {
  readonly step: 'copying' | 'following' | 'comparing' | 'reconnecting'
}

/** Changes that come within this time are copied together. */
const gatherMs = 100
/** If more nodes than this change, the whole tree is read again. */
const maxChanged = 100_000
/** The shortest pause between passes without a watch. It is also at least four times the last pass. */
const rescanMs = 1_000
/** The most connections that may be lost before one pass over the tree is complete. */
const maxLosses = 10

export class ZooKeeperMigration {
  readonly #options: ZooKeeperMigrationOptions
  readonly #writer: TargetWriter
  readonly #copy: TreeCopy
  /** The paths that the watch has reported, or `undefined` if there were too many. */
  #changed: Set<string> | undefined
  #losses = 0
  /** One refusal may be a lost connection. After two in a row, the servers are assumed to be older than 3.6. */
  #watchRefusals = 0

  private constructor(options: ZooKeeperMigrationOptions, marker: TargetMarker) {
    this.#options = options
    this.#writer = new TargetWriter({ store: options.to, world: options.world }, marker)
    this.#copy = new TreeCopy(options, this.#writer)
  }

  /** Begins or resumes a migration. Rejects like `Migration.begin`, and with `not-found` for a missing top node. */
  static async begin(options: ZooKeeperMigrationOptions): Promise<ZooKeeperMigration> {
    const { from, to, world } = options
    assertOrdered(to)
    await assertReadable(options)
    const foundMarker = await markerIn(options, to)
    if (foundMarker?.role === 'target' && !isSameSource(foundMarker.id, from)) throw filledFromElsewhere()
    if (foundMarker?.role !== 'target' && options.replace !== true) {
      if (foundMarker !== undefined) throw occupied()
      await assertEmpty(options)
    }
    const start = { role: 'target', sequence: 0, phase: 'copy', revision: 0, cursor: '' } as const
    const marker = { ...start, id: sourceId(from), run: randomId(world) }
    await takeOver(options, foundMarker, marker)
    return new ZooKeeperMigration(options, marker)
  }

  /** `revision` is the zxid at which the last complete comparison began. */
  get reached(): Pick<TargetMarker, 'phase' | 'revision'> {
    const { phase, revision } = this.#writer.marker
    return { phase, revision }
  }

  /** Copies, then follows until `signal` fires. Rejects with `conflict` when another run has taken over. */
  async follow(signal: AbortSignal): Promise<void> {
    try {
      while (!signal.aborted) await this.#connected(signal, (session) => this.#followOn(session, signal))
    } catch (error) {
      if (!signal.aborted || (error !== signal.reason && !isAlthingError(error, 'unavailable'))) throw error
    }
  }

  /** Compares until nothing differs and the source is unchanged. Rejects with `conflict` if writes go on. */
  async cutOver(): Promise<MigrationReport> {
    const { to, world } = this.#options
    let before: Stamps | undefined
    for (let passes = 1; passes <= maxPasses; passes++) {
      const compared = await this.#connected(undefined, async (session) => ({
        pass: await this.#compare(session, 'comparing'),
        revision: await session.catchUp(),
      }))
      if (compared === undefined) continue
      const { pass, revision } = compared
      // The zxid also grows for sessions and other nodes. Two equal passes show that no migrated node has changed.
      const isUnchanged = revision === this.reached.revision || isEqual(before, pass.stamps)
      before = pass.stamps
      if (!isUnchanged || pass.tally.differences > 0) continue
      await this.#writer.end()
      const now = await patiently(world, undefined, () => to.range({ key: markerKey, countOnly: true }))
      const { keys, bytes, leased } = pass.tally
      return { keys, bytes, leased, revision, newRevision: now.revision, passes }
    }
    throw stillWritten()
  }

  /** Runs `work` on a new session. Returns `undefined` if the connection was lost. */
  async #connected<T>(
    signal: AbortSignal | undefined,
    work: (session: SourceSession) => Promise<T>,
  ): Promise<T | undefined> {
    const { from, world } = this.#options
    const session = await patiently(world, signal, () =>
      SourceSession.open(world, from, (path) => this.#markChanged(path)),
    )
    try {
      return await work(session)
    } catch (error) {
      if (error !== session.lost.reason || ++this.#losses >= maxLosses) throw error
      this.#report('reconnecting')
      return undefined
    } finally {
      await session.close()
    }
  }

  #markChanged(path: string): void {
    if (isWithin(path, this.#options.from.top)) this.#changed?.add(path)
    if ((this.#changed?.size ?? 0) > maxChanged) this.#changed = undefined
  }

  /** Follows by a watch, or else by repeated passes, which skip the nodes whose fingerprints (stamps) are unchanged. */
  async #followOn(session: SourceSession, signal: AbortSignal): Promise<void> {
    const { from, world } = this.#options
    const isWatched = this.#watchRefusals < 2
    if (isWatched) {
      this.#watchRefusals = (await session.watch(from.top)) ? 0 : this.#watchRefusals + 1
      if (this.#watchRefusals > 0) return
    }
    for (let known: Stamps | undefined; !signal.aborted;) {
      const startMs = world.clock.monotonicMs()
      this.#changed = new Set()
      const step = known === undefined ? 'copying' : 'following'
      const { stamps } = await this.#compare(session, step, signal, known)
      this.#report('following')
      if (isWatched) await this.#followEvents(session, signal)
      else {
        known = stamps
        await pause(world, Math.max(rescanMs, 4 * (world.clock.monotonicMs() - startMs)), signal)
      }
    }
  }

  /** Copies the nodes that the watch reports, until the signal fires or too many have changed. */
  async #followEvents(session: SourceSession, signal: AbortSignal): Promise<void> {
    while (this.#changed !== undefined && !signal.aborted) {
      session.lost.throwIfAborted()
      const paths = [...this.#changed].filter((path) => !session.isOwn(path))
      this.#changed = new Set()
      await this.#pass(session, signal).visit(paths)
      await pause(this.#options.world, gatherMs, signal)
    }
  }

  async #compare(
    session: SourceSession,
    step: ZooKeeperProgress['step'],
    signal?: AbortSignal,
    known?: Stamps,
  ): Promise<TreePass> {
    const { top } = this.#options.from
    const revision = await session.catchUp()
    const missing: string[] = []
    for (const path of ancestorsOf(top)) if (!(await existsInTarget(this.#options, path))) missing.push(path)
    await this.#pass(session, signal).visit(missing)
    const pass = this.#pass(session, signal)
    await pass.walk(known, () => this.#report(step, pass.tally.keys))
    await pass.sweep(await pathsBelow(this.#options, top))
    // Writes even if nothing differed, because this write fails if another run has taken over.
    await this.#writer.write([], { phase: 'follow', revision, cursor: '' })
    this.#losses = 0
    return pass
  }

  #pass(session: SourceSession, signal: AbortSignal | undefined): TreePass {
    return new TreePass({ session, copy: this.#copy, top: this.#options.from.top, signal })
  }

  #report(step: ZooKeeperProgress['step'], keys?: number): void {
    this.#options.progressed?.({ step, revision: this.reached.revision, keys })
  }
}

/** Detects a wrong address, path or password before anything has changed. */
async function assertReadable({ from, world }: ZooKeeperMigrationOptions): Promise<void> {
  const session = await SourceSession.open(world, from, () => {})
  try {
    await session.catchUp()
    if ((await session.node(from.top))?.stat.ephemeralOwner !== 0n) throw noTop(session.fullPath(from.top))
  } finally {
    await session.close()
  }
}

async function assertEmpty(options: ZooKeeperMigrationOptions): Promise<void> {
  const { top } = options.from
  const count = (await pathsBelow(options, top)).length + ((await existsInTarget(options, top)) ? 1 : 0)
  if (count === 0) return
  const advice = 'Move another part with --prefix, or let --replace delete them'
  const message = `the tree of the new store already has ${count} nodes from ${top} down. ${advice}`
  throw refusal('conflict', message)
}

async function existsInTarget({ to, world }: MigrationTarget, path: string): Promise<boolean> {
  const { count } = await patiently(world, undefined, () => to.range({ key: nodeKey(path), countOnly: true }))
  return count > 0
}

/** An ensemble has no id, and nothing may be written to it, so its addresses identify it. */
function sourceId({ addresses, chroot, top }: SourceSettings): string {
  return `${addresses.join(',')} ${JSON.stringify([chroot, top])}`
}

/** A server may have been replaced between two runs, so one address in common is enough. */
function isSameSource(id: string, from: SourceSettings): boolean {
  const addresses = (id.split(' ')[0] as string).split(',')
  return id === sourceId({ ...from, addresses }) && addresses.some((each) => from.addresses.includes(each))
}

function isEqual(one: Stamps | undefined, other: Stamps): boolean {
  return one?.size === other.size && [...one].every(([path, stamp]) => other.get(path) === stamp)
}

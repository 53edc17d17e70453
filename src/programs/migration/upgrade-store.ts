// Raises a store's format level. See `docs/design/postgres.md#a-store-has-a-format-level`.
import { declared } from '../../blocks/declared.ts'
import { shownVersion } from '../../core/base/version.ts'
import { readKeys } from '../../core/block/key-operations.ts'
import { isTooOld, upgradeStep } from '../../core/block/older-processes.ts'
import { asAlthingError, refusal } from '../../core/contracts/errors.ts'
import { formatLevelIn, formatLevelKey } from '../../core/contracts/format-level.ts'
import type { FormatChange, FormatStep } from '../../core/contracts/format-step.ts'
import type { Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { workerVersions } from '../diagnosis/process-versions.ts'

/** The options of {@link upgradeStore}. */
export interface UpgradeOptions {
  /** The store, such as `althing.raw`. */
  readonly store: Store
  /** The clock and timers, such as `althing.world`. */
  readonly world: World
  /** Tries the upgrade without changing anything, and reports the steps, obstacles and damage. Default: false. */
  readonly dryRun?: boolean | undefined
  /** Called when a step begins, and after each batch of items. */
  readonly onProgress?: ((step: UpgradeStep, moved: number) => void) | undefined
}

/** The move to one format level. */
export interface UpgradeStep {
  /** The level that it reaches. */
  readonly level: number
  /** The data that it moves, such as `workflow runs`. */
  readonly items: string
  /** Where that data goes, such as `tables`. */
  readonly place: string
  /** How many items had the earlier format when the call began. */
  readonly count: number
}

/** What {@link upgradeStore} has done, or would do in a dry run. */
export interface UpgradeReport {
  /** The store's format level before the call. */
  readonly from: number
  /** The newest level for this engine. */
  readonly to: number
  /** Whether an earlier upgrade had not finished. */
  readonly wasUnfinished: boolean
  /** Empty if there is nothing to do. */
  readonly steps: readonly UpgradeStep[]
  /** What prevents the upgrade. Only a dry run returns any. */
  readonly obstacles: readonly string[]
  /** Names the damaged items that an upgrade would leave behind. Only a dry run returns it, and only if there are any. */
  readonly damage?: string | undefined
}

interface DueStep {
  readonly step: FormatStep
  readonly change: FormatChange
}

const maxNamed = 20
const olderWorker = 'a worker of an older release has just run. Try again'

/**
 * Raises a store to the newest format level, and moves its data while it is in use.
 * An interrupted upgrade continues when it is called again.
 *
 * It rejects with `incompatible-peer`, and changes nothing, while hosts or workers older than the previous release run, or if new
 * tables would stop a logical subscriber. It rejects with `corrupt` if it has moved all but some damaged items.
 *
 * @example
 * ```ts
 * import { upgradeStore } from 'althing/migration'
 *
 * const { from, to } = await upgradeStore({ store: althing.raw, world: althing.world })
 * ```
 */
export async function upgradeStore(options: UpgradeOptions): Promise<UpgradeReport> {
  const { store, world, dryRun, onProgress } = options
  const { level: from, isMoving: wasUnfinished = false, due } = await dueSteps({ store, world })
  const steps: UpgradeStep[] = []
  for (const { step, change } of due)
    steps.push({ level: step.level, items: step.items, place: step.place, count: await change.count() })
  // Once a level is raised, finishing its move harms no older process.
  const raises = due.filter(({ step }) => step.level > from)
  const obstacles = await obstaclesOf(store, raises)
  const report = { from, to: steps.at(-1)?.level ?? from, wasUnfinished, steps, obstacles }
  if (dryRun) {
    if (obstacles.length === 0) obstacles.push(...(await rehearsed(raises)))
    const damage = await due[0]?.change.findDamage()
    return damage === undefined ? report : { ...report, damage }
  }
  if (obstacles.length > 0) throw refused(obstacles)
  for (const [i, { step, change }] of due.entries()) {
    if (step.level > from && !(await change.raise())) throw refused(await obstaclesOf(store, raises))
    const reportProgress = (moved: number): void => onProgress?.(steps[i] as UpgradeStep, moved)
    reportProgress(0)
    await change.move(reportProgress)
  }
  return report
}

/** Reads the store's format level, and lists the steps still due. `isMoving` means that its own step is unfinished. */
export async function dueSteps(parts: Pick<UpgradeOptions, 'store' | 'world'>) {
  const current = formatLevelIn((await readKeys(parts.store, [formatLevelKey]))[0])
  const loading = Object.values<() => Promise<FormatStep>>(declared('formatSteps')).map((load) => load())
  const due: DueStep[] = []
  for (const step of (await Promise.all(loading)).sort((a, b) => a.level - b.level)) {
    const isDone = current.isMoving ? step.level < current.level : step.level <= current.level
    const change = isDone ? undefined : await step.open(parts)
    if (change !== undefined) due.push({ step, change })
  }
  return { ...current, due }
}

async function obstaclesOf(store: Store, raises: readonly DueStep[]): Promise<string[]> {
  if (raises.length === 0) return []
  const obstacles: string[] = []
  const older = (await workerVersions(store))
    .filter(({ version }) => isTooOld(version))
    .map(({ name, version }) => `${name} (${shownVersion(version)})`)
  const more = older.length > maxNamed ? `; and ${older.length - maxNamed} more` : ''
  if (older.length > 0)
    obstacles.push(
      `hosts or workers of an older release are running: ${older.slice(0, maxNamed).join('; ')}${more}. ${upgradeStep}`,
    )
  for (const { change } of raises) {
    const obstacle = await change.obstacle()
    if (obstacle !== undefined) obstacles.push(obstacle)
  }
  return obstacles
}

/** Tries the first raise without a change, and returns its obstacles. Later raises depend on it. */
async function rehearsed([first]: readonly DueStep[]): Promise<string[]> {
  try {
    return (await first?.change.rehearse()) === false ? [olderWorker] : []
  } catch (cause) {
    const { code, message } = asAlthingError(cause)
    return [code === 'permission-denied' ? `${message}. Upgrade as the owner of the schema` : message]
  }
}

function refused(obstacles: readonly string[]): Error {
  const reason = obstacles.join('. Also, ') || olderWorker
  return refusal('incompatible-peer', `cannot upgrade the store: ${reason}`, { obstacles })
}

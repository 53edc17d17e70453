import { errorText } from '../../../core/base/error-text.ts'
import type { DryReplay } from '../../../core/block/dry-start.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { inChunks } from '../../../core/messages/in-chunks.ts'
import type { HandleParts } from './workflow.ts'
import { hasEnded, placeOf, versionOf } from '../model/run-record.ts'
import type { RunHead } from '../storage/run-store.ts'
import { anyTime } from '../storage/run-search.ts'

/** One problem or warning, and the runs of one workflow that have it. */
export interface Finding {
  readonly name: string
  readonly reason: string
  count: number
  /** The ids of up to 100 of those runs. */
  readonly ids: string[]
}

const pageSize = 500
/** How many whole histories are in memory at once. */
const runsAtOnce = 32
const maxIds = 100
const findingsMax = 1_000
const replayMs = { base: 30_000, perStep: 10 }
const undefinedReason = 'no workflow of this name is defined'

/** The work of `althing workflows check`: replays a store's open runs against new code. It only reads. */
export class RunCheck {
  checked = 0
  /** The number of runs that have a problem. */
  failed = 0
  readonly problems = new Map<string, Finding>()
  readonly warnings = new Map<string, Finding>()
  readonly #parts: Pick<HandleParts, 'runs' | 'search' | 'world'>
  readonly #runsByVersion = new Map<string, number>()
  readonly #definitions: ReadonlyMap<string, DryReplay>

  constructor(
    parts: Pick<HandleParts, 'runs' | 'search' | 'world'>,
    definitions: ReadonlyMap<string, DryReplay>,
  ) {
    this.#parts = parts
    this.#definitions = definitions
  }

  /** Checks the runs of one name, or of all. Throws `timeout` if a replay never ends. */
  async check(name?: string): Promise<void> {
    const { search } = this.#parts
    const query = { name, state: 'open', started: anyTime, limit: pageSize } as const
    let cursor: string | undefined
    do {
      const page = await search.page({ ...query, cursor, matches: ({ kind }) => kind === 'saga' }, {})
      for (const some of inChunks(page.runs, () => 1, { bytesMax: runsAtOnce }))
        await Promise.all(some.map((head) => this.#checkRun(head)))
      cursor = page.cursor
    } while (cursor !== undefined)
  }

  /** For each earlier version that the code keeps: how many of the checked runs need it. */
  earlierVersions(names: readonly string[] | undefined): { name: string; version: number; runs: number }[] {
    return [...this.#definitions]
      .filter(([name]) => names?.includes(name) ?? true)
      .flatMap(([name, { versions }]) =>
        versions
          .slice(0, -1)
          .map((version) => ({ name, version, runs: this.#runsByVersion.get(`${name}\n${version}`) ?? 0 })),
      )
  }

  #countVersion(name: string, version: number): void {
    const key = `${name}\n${version}`
    this.#runsByVersion.set(key, (this.#runsByVersion.get(key) ?? 0) + 1)
  }

  async #checkRun(head: RunHead): Promise<void> {
    const { name, id } = placeOf(head.path)
    const replay = this.#definitions.get(name)
    const { problem, warning } = replay ? await this.#replay(head, replay) : { problem: undefinedReason }
    this.checked += 1
    if (problem !== undefined) this.failed += 1
    if (problem !== undefined) addFinding(this.problems, name, id, problem)
    else if (warning !== undefined) addFinding(this.warnings, name, id, warning)
  }

  async #replay(head: RunHead, replay: DryReplay): ReturnType<DryReplay['check']> {
    const { runs, world } = this.#parts
    const { path } = head
    // Workers go on meanwhile, so the run may have been replaced, or have ended.
    const record = ((await runs.load(head)) ?? (await runs.read(path)))?.record
    if (record === undefined || hasEnded(record)) return {}
    const limit = new AbortController()
    const timer = world.timers.after(replayMs.base + replayMs.perStep * record.steps.length, () =>
      limit.abort(),
    )
    try {
      const outcome = await replay.check(path, record, limit.signal)
      // The replay has given a run that no worker has begun its version.
      this.#countVersion(placeOf(path).name, versionOf(record))
      return outcome
    } catch (error) {
      if (!limit.signal.aborted) return { problem: errorText(error) }
      const { name, id } = placeOf(path)
      throw refusal(
        'timeout',
        `the replay of ${name} ${id} does not end; its function awaits something outside a step`,
      )
    } finally {
      timer.cancel()
    }
  }
}

/** Runs whose reasons differ only in the values of a changed fact share a finding, which shows those of the first. */
function addFinding(findings: Map<string, Finding>, name: string, id: string, given: string): void {
  const kind = `${name}\n${given.replace(/^(the replay changes .*?) from .*/s, '$1')}`
  const hasRoom = findings.size < findingsMax || findings.has(kind)
  const key = hasRoom ? kind : name
  const finding = findings.get(key) ?? { name, reason: hasRoom ? given : 'other reasons', count: 0, ids: [] }
  findings.set(key, finding)
  if (finding.count++ < maxIds) finding.ids.push(id)
}

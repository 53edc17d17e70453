// What really happened, and the rules that compare it with what Althing reports.
import type { WorkflowHistory } from 'althing/workflows'

export interface Entry {
  isApplied: boolean
  wasCalled: boolean
  wasUndone: boolean
  running: number
  /** An attempt or the compensation began while an attempt was running. */
  hasOverlap: boolean
  /** It outlives its stop timeout, or is in a race, so Althing may stop waiting for it. */
  mayBeAbandoned: boolean
  /** It is in a race that compensates its losers. */
  mayLose?: boolean
  /** Some release that reached it gave it no compensation. */
  lackedUndo?: boolean
}

export interface Run {
  readonly entries: Map<string, Entry>
  /** Of the latest execution of its function: the results that it took, and the compensations that it declared. */
  used: Set<string>
  undoable: Set<string>
  end?: WorkflowHistory
  /** Its function has thrown an error of its own, or passed on a `reject`, a limit that it set, or a child's failure. */
  hasVerdict?: boolean
  hasTimeout?: boolean
}

export interface Violation {
  readonly rule: string
  readonly detail: string
}

export const usersReasons =
  /(declined|gave up|it was cancelled|time was up|no signal came in time|its token has expired|no answer within \d+ms)$|^its parent cancelled it$/

export class Ledger {
  readonly runs = new Map<string, Run>()
  /** The latest run of each workflow id. */
  readonly current = new Map<string, Run>()
  /** Of `signalWithStart`. Each is also the input of the run that it starts. */
  readonly acceptedSignals: string[] = []
  /** The signals that the store holds for a resume of this failed run. */
  readonly keptSignals = new Map<WorkflowHistory, unknown[]>()
  readonly plainSignals: string[] = []
  readonly violations: Violation[] = []
  readonly tokenOutcomes = new Set<string>()
  /** The operator actions that took effect. */
  readonly actions = new Set<string>()
  /** These runs may have begun first steps whose starts were not stored yet, and which no report can name. */
  readonly terminatedAtOnce = new Set<string>()
  /** The wall time before which the root may not begin. */
  dueMs = 0
  hasRootRun = false
  wasCancelled = false
  crashes = 0
  /** A worker was cut off, which may lose results as a crash does. */
  wasCut = false
  /** The kinds of trouble that runs have met. */
  readonly troubles = new Set<string>()
  running = 0

  /** Begins an execution of a run's function. */
  execute(id: string, uuid: string): Run {
    const run = Object.assign(this.runs.get(uuid) ?? { entries: new Map<string, Entry>() }, {
      used: new Set<string>(),
      undoable: new Set<string>(),
    })
    this.runs.set(uuid, run)
    this.current.set(id, run)
    return { ...run }
  }

  entry({ entries }: Run, name: string): Entry {
    const entry = entries.get(name) ?? {
      isApplied: false,
      wasCalled: false,
      wasUndone: false,
      running: 0,
      hasOverlap: false,
      mayBeAbandoned: false,
    }
    entries.set(name, entry)
    return entry
  }

  /** The running steps die with their process. */
  crash(): void {
    this.crashes += 1
    for (const { entries } of this.runs.values()) for (const entry of entries.values()) entry.running = 0
  }

  ended(end: WorkflowHistory): void {
    const [uuid = '', name = ''] = end.id.split('.')
    const [run, parent] = [this.current.get(end.id), this.runs.get(uuid)]
    if (run !== undefined) run.end = end
    if (parent !== undefined && end.state === 'completed')
      Object.assign(this.entry(parent, name), { isApplied: true, wasCalled: true })
  }

  expect(holds: boolean, rule: string, detail: string): void {
    if (!holds) this.violations.push({ rule, detail })
  }

  /** A rollback calls the function too, but then no call of it begins or returns. */
  rootWorks(nowMs: number): void {
    this.expect(nowMs >= this.dueMs, 'no run begins before its time', `${this.dueMs - nowMs} ms early`)
  }

  check(): void {
    const ends = [...this.runs.values()].flatMap(({ end }) => end ?? [])
    this.expect(ends.length === this.runs.size, 'every workflow ends', `${ends.length} of ${this.runs.size}`)
    for (const { error } of ends)
      if (error !== undefined)
        this.expect(usersReasons.test(error), `only the user's reasons roll back (${kindOf(error)})`, error)
    for (const run of this.runs.values()) this.#checkVerdict(run)
    for (const run of this.runs.values())
      for (const [name, entry] of run.entries) this.#checkEntry(run, name, entry)
    this.#checkSignals(ends)
  }

  /** After operators have had their way. A restart forgets effects, and a skip claims one. */
  checkOperated(id: string, end: WorkflowHistory): void {
    this.expect(end.endMs !== undefined, 'every workflow ends', `${id}: ${end.parked}`)
    if (this.actions.has('restart') || this.actions.has('skip') || this.terminatedAtOnce.has(id)) return
    for (const [name, { isApplied }] of this.current.get(id)?.entries ?? []) {
      if (!name.startsWith('step')) continue
      const isKept =
        end.state === 'completed' && end.steps.some((step) => step.name === name && step.state === 'done')
      const isReported = end.unresolved?.some((effect) => effect.name === name) === true
      this.expect(!isKept || isApplied, 'a result stands', `${name} of ${id}`)
      this.expect(
        !isApplied || isKept || isReported,
        'every effect is used, undone or reported',
        `${name} of ${id}`,
      )
    }
  }

  #checkVerdict({ end, hasVerdict, hasTimeout }: Run): void {
    if (end === undefined || end.state === 'completed') return
    const [uuid = '', name = ''] = end.id.split('.')
    const parent = this.runs.get(uuid)
    const verdicts: Record<string, boolean | undefined> = {
      'it was cancelled': this.wasCancelled,
      'its time was up': hasTimeout,
      'its parent cancelled it':
        parent?.end?.state === 'aborted' || parent?.entries.get(name)?.mayBeAbandoned,
    }
    const isDue = (end.error ?? '') in verdicts ? verdicts[end.error ?? ''] : hasVerdict
    this.expect(
      isDue === true,
      'without a verdict, no run ends other than completed',
      `${end.id}: ${end.error}`,
    )
  }

  get #wasInterrupted(): boolean {
    return this.crashes > 0 || this.wasCut
  }

  #checkSignals(ends: readonly WorkflowHistory[]): void {
    const readsOf = (signal: unknown, runs = ends): number =>
      runs.flatMap(({ steps }) => steps).filter(({ result }) => result === signal).length
    const reporting = ends.filter(({ unresolved }) =>
      unresolved?.some(({ reason }) => reason === 'unread-signal'),
    )
    for (const signal of this.acceptedSignals) {
      const ownRuns = reporting.filter(
        (end) =>
          (end.input === signal || this.keptSignals.get(end)?.includes(signal)) &&
          readsOf(signal, [end]) === 0,
      )
      this.expect(
        readsOf(signal) + ownRuns.length === 1,
        'a signalWithStart is read once, or gets its own run',
        signal,
      )
    }
    const unread = [...this.acceptedSignals, ...this.plainSignals].filter((signal) => readsOf(signal) === 0)
    this.expect(
      reporting.length <= unread.length && (unread.length === 0 || reporting.length > 0),
      'unread signals are reported, and no others',
      `${reporting.length} reports of ${unread.length}`,
    )
  }

  #checkEntry({ end, used, undoable }: Run, name: string, entry: Entry): void {
    if (end === undefined) return
    const { isApplied, wasUndone } = entry
    const reason = end.unresolved?.find((effect) => effect.name === name)?.reason
    const expect = (holds: boolean, rule: string): void =>
      this.expect(holds, rule, `${name} of ${end.id}: ${end.state}, reported as ${reason}`)
    const isInResult = end.state === 'completed' && used.has(name)
    const isExcused = entry.mayBeAbandoned && (reason !== undefined || isInResult)
    expect(!isApplied || isInResult || reason !== undefined, 'every effect is used, undone or reported')
    expect(!entry.hasOverlap || isExcused, 'the next attempt or compensation follows the end of the work')
    expect(!isInResult || (isApplied && reason === undefined), 'a result stands, and raises no alarm')
    const isLoser = entry.mayLose === true && !isInResult
    expect(!wasUndone || end.state === 'aborted' || isLoser, 'only a rollback or a race compensates')
    const isSettled = end.steps.every((step) => step.outcome !== undefined)
    if (isLoser && isApplied && isSettled && entry.lackedUndo !== true)
      expect(reason === 'unfinished', 'a race compensates its losers')
    expect(entry.wasCalled || this.#wasInterrupted || !wasUndone, 'a step that never ran is not compensated')
    if (end.state === 'aborted' && isApplied && undoable.has(name))
      expect(
        wasUndone || (reason === 'unfinished' && this.#wasInterrupted),
        'a rollback runs every compensation that the code has',
      )
  }
}

function kindOf(error: string): string {
  if (error.includes('at most')) return 'a size limit'
  if (error.includes(' is -')) return 'a time in the past'
  return error.includes('not an option') ? 'a misspelt option' : 'other'
}

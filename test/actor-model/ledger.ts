import type { Program, Work } from './program.ts'

/** One run of a method, as the method itself saw it. */
export interface Run {
  readonly work: Work
  /** 1 for the user's retry of a call. */
  readonly retry: number
  readonly host: string
  readonly token: number
  readonly startMs: number
  endMs?: number
  end?: 'returned' | 'threw' | 'cancelled' | 'timedOut' | 'lost'
  /** The ids under which its effect has arrived. Any shows that it has committed. */
  readonly effects: Set<string>
}

export interface Stop {
  readonly type: 'cancel' | 'destroy'
  readonly actor: string
  readonly atMs: number
  result?: unknown
}

/** The index of the run that answered, or the error's message. */
export type Reply = number | string

/** Records what methods, callers and an operator saw, and checks that all accepted work has exactly one outcome. */
export class Ledger {
  readonly violations: { readonly rule: string; readonly detail: string }[] = []
  readonly runs: Run[] = []
  readonly stops: Stop[] = []
  readonly killed = new Set<string>()
  readonly replies = new Map<string, Reply[]>()
  /** The names in each actor's list, and of the dead letters, at the end. */
  readonly lists = new Map<string, readonly string[]>()
  deadLetters: readonly string[] = []
  /** The names of the dead letters that the operator has replayed and dropped. */
  readonly repaired = { replay: [] as string[], drop: [] as string[] }
  readonly #program: Program

  constructor(program: Program) {
    this.#program = program
  }

  expect(isSo: boolean, rule: string, detail: unknown): void {
    if (!isSo) this.violations.push({ rule, detail: JSON.stringify(detail) })
  }

  runsOf({ name }: Work): Run[] {
    return this.runs.filter(({ work }) => work.name === name)
  }

  /** Returns the run's index. */
  started(run: Run): number {
    const rivals = this.#runsAt(run.work.actor).filter(({ end, host }) => !end && !this.killed.has(host))
    this.expect(rivals.length === 0, 'an actor runs one method at a time', run.work.name)
    return this.runs.push(run) - 1
  }

  check(): void {
    for (const step of this.#program.steps) if (step.type === 'start') this.#checkWork(step.work, true)
    for (const stop of this.stops) this.#checkStop(stop)
  }

  #checkWork(work: Work, isAccepted: boolean): void {
    const { name, actor, items, children } = work
    const runs = this.runsOf(work)
    const commits = runs.reduce((sum, { effects }) => sum + effects.size, 0)
    const stored = this.lists.get(actor)?.filter((each) => each === name).length ?? 0
    const isErased = stored === 0 && this.#isDestroyed(actor)
    this.expect(commits <= 1, 'work commits at most once', name)
    this.expect(stored === commits * items || isErased, 'data and effects commit together', name)
    for (const [index, run] of runs.entries()) this.#checkRun(run, runs.slice(index + 1))
    if (!isAccepted) this.expect(runs.length === 0, 'only a commit starts further work', name)
    else if (work.via === 'call') this.#checkCall(work)
    else this.#checkMessage(work, commits)
    for (const child of children) this.#checkWork(child, commits > 0)
  }

  #checkRun({ work, end, effects, host, token, retry }: Run, later: readonly Run[]): void {
    const repeats = later.filter((each) => each.retry === retry)
    this.expect(end === 'returned' || effects.size === 0, 'a failed run changes nothing', work.name)
    if (this.killed.has(host)) return
    this.expect(end !== 'lost', 'a deploy, a move or an outage cuts no method', work.name)
    if (end === 'cancelled') this.expect(repeats.length === 0, 'cancelled work stays cancelled', work.name)
    const isQuickRead = end === 'returned' && work.ending === 'answer' && work.waitMs < 500
    const isRepeated = repeats.some((each) => each.token === token)
    if (work.via === 'call' && !isQuickRead)
      this.expect(!isRepeated, 'a resend gets the outcome of the first run', work.name)
  }

  #checkCall(work: Work): void {
    const replies = this.replies.get(work.name) ?? []
    this.expect(replies.length > 0, 'every call is answered', work.name)
    for (const [retry, reply] of replies.entries()) {
      const runs = this.runsOf(work).filter((each) => each.retry === retry)
      const last = runs.at(-1)
      const isTrue =
        typeof reply === 'number'
          ? last === this.runs[reply] && (work.ending === 'answer' || last?.effects.size === 1)
          : runs.every(({ effects }) => effects.size === 0) && this.#explains(last, reply)
      this.expect(isTrue, "a caller hears its own call's outcome", [work.name, reply])
    }
  }

  #explains(run: Run | undefined, message: string): boolean {
    if (message.includes('was cancelled')) return run?.end === 'cancelled'
    return message.includes('did not end')
      ? run?.end === 'timedOut'
      : run?.end === 'threw' && message === 'planned'
  }

  #checkMessage(work: Work, commits: number): void {
    const last = this.runsOf(work).at(-1)
    const dead = [...this.deadLetters, ...this.repaired.drop].filter((each) => each === work.name).length
    const { attempts } = this.#program
    const isDiscarded = last?.end === 'cancelled'
    const outcomes = commits + dead + Number(isDiscarded)
    const isErased = outcomes === 0 && this.#isDestroyed(work.actor)
    this.expect(outcomes === 1 || isErased, 'a tell or timer has exactly one outcome', [work.name, outcomes])
    const rounds = 1 + this.repaired.replay.filter((each) => each === work.name).length
    const isUndisturbed = this.#program.steps.every(({ type }) => type === 'start' || type === 'drop')
    if (work.ending === 'throw' && isUndisturbed)
      this.expect(
        this.runsOf(work).length === rounds * attempts,
        'only a replay runs a dead letter again',
        work.name,
      )
    if (work.ending === 'commit' || (work.ending === 'throwOnce' && attempts > 1))
      this.expect(dead === 0, 'work that can succeed is no dead letter', work.name)
  }

  #checkStop(stop: Stop): void {
    const runs = this.#runsAt(stop.actor)
    const stops = this.stops.filter(({ actor }) => actor === stop.actor)
    const cancelled = runs.filter(({ end }) => end === 'cancelled')
    const has = (...types: string[]) => this.#program.steps.some(({ type }) => types.includes(type))
    this.expect(typeof stop.result !== 'string', 'a stop succeeds', stop)
    if (stop.result === true && stops.length === 1 && !has('ask')) {
      const isFinal = cancelled.some((run) => this.runsOf(run.work).at(-1) === run)
      this.expect(isFinal, 'a confirmed cancellation survives a kill', stop)
    }
    if (has('kill')) return
    if (stops.every(({ type }) => type === 'cancel'))
      this.expect(cancelled.length <= stops.length, 'a cancel stops one method', stop)
    const limitMs = has('drop') ? 1_000 : 400
    const isLate = runs.some(
      ({ startMs, endMs = Infinity }) => startMs < stop.atMs && endMs > stop.atMs + limitMs,
    )
    this.expect(!isLate, 'a stop reaches running work within a second', stop)
  }

  #runsAt(actor: string): Run[] {
    return this.runs.filter(({ work }) => work.actor === actor)
  }

  #isDestroyed(id: string): boolean {
    return this.stops.some(({ type, actor }) => type === 'destroy' && actor === id)
  }
}

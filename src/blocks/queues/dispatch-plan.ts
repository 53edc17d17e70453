import { Heap } from '../../core/base/heap.ts'
import { type Rate, RateWindow, type StartCounts } from './rate-window.ts'

/** What the order of jobs depends on. */
export interface JobFacts {
  readonly id: string
  /** Its place among all: lower comes first. */
  readonly order: number
  /** Higher comes first. */
  readonly priority: number
  /** Jobs of one key share its limits. Empty: it has none. */
  readonly key: string
  /** Time before which it must not start. */
  readonly notBeforeMs: number
  /** That is a moment by the clock on the wall, and not the end of a delay. */
  readonly isMoment?: boolean
  /** It waits for {@link DispatchPlan.unblock}. */
  readonly isBlocked: boolean
}

export interface Limits {
  /** Jobs at work at a time. */
  readonly concurrency?: number | undefined
  readonly rate?: Rate | undefined
  readonly perKey?:
    | { readonly concurrency?: number | undefined; readonly rate?: Rate | undefined }
    | undefined
}

export interface Assignment {
  readonly id: string
  readonly key: string
  readonly worker: string
  /** 1 at first. */
  readonly attempt: number
  /** The store has a record of its tries. */
  readonly isRetry: boolean
}

interface Job extends JobFacts {
  order: number
  readonly group: Group
  /** Deliveries so far. */
  attempts: number
  state: 'blocked' | 'delayed' | 'waiting' | 'active' | 'gone'
  worker: string | undefined
  retryMs: number
  /** By how much the moment has moved since. */
  shiftMs: number
  countedAs: 'delayed' | 'retrying' | undefined
}

/** The jobs of one key. */
interface Group {
  readonly key: string
  readonly waiting: Heap<Job>
  /** All of its jobs. */
  size: number
  active: number
  window: RateWindow | undefined
  /** A failed job that the others wait for: with one at a time, the order of a key holds over retries. */
  retried: Job | undefined
  /** When it last had its turn. */
  turn: number
  listed: Listing | undefined
}

interface Listing {
  readonly group: Group
  readonly priority: number
  readonly turn: number
}

interface Delayed {
  readonly job: Job
  readonly atMs: number
}

interface Parked {
  readonly group: Group
  readonly atMs: number
}

interface Worker {
  capacity: number
  readonly active: Set<Job>
}

const goneDelaysMax = 1_000

/** Jobs that were added by one transaction have one place: then their ids decide, which grow from one to the next. */
function isEarlier(a: Job, b: Job): boolean {
  if (a.priority !== b.priority) return a.priority > b.priority
  return a.order === b.order ? a.id < b.id : a.order < b.order
}

/**
 * Decides which job goes to which worker next: by priority, then in the order of their coming; keys take turns, within their limits. Pure: it is told what happened,
 * and does nothing itself. Each decision costs the logarithm of the number of jobs.
 */
export class DispatchPlan {
  isPaused = false
  /** Jobs that wait for their time to come, and those that wait for another attempt. */
  readonly counts = { delayed: 0, retrying: 0 }
  #limits: Limits = {}
  readonly #jobs = new Map<string, Job>()
  readonly #groups = new Map<string, Group>()
  readonly #workers = new Map<string, Worker>()
  readonly #free = new Set<string>()
  readonly #delayed = new Heap<Delayed>((a, b) => a.atMs < b.atMs)
  readonly #ready = new Heap<Listing>((a, b) =>
    a.priority === b.priority ? a.turn < b.turn : a.priority > b.priority,
  )
  readonly #parked = new Heap<Parked>((a, b) => a.atMs < b.atMs)
  #window: RateWindow | undefined
  #windowFreeMs = 0
  readonly #startedIn = new Map<string, RateWindow>()
  #turns = 0
  #active = 0

  get size(): number {
    return this.#jobs.size
  }

  configure(limits: Limits): void {
    this.#limits = limits
    this.#window = windowFor(limits.rate, this.#window)
    for (const group of this.#groups.values()) {
      group.window = windowFor(this.#perKey(group.key)?.rate, group.window)
      this.#list(group)
    }
  }

  /** A window as it was stored; once the limits are known, and before any job starts. */
  restoreStarts(key: string, counts: StartCounts, nowMs: number): void {
    const window = key === '' ? this.#window : this.#group(key).window
    window?.restore(counts, nowMs)
    if (window !== undefined && counts.some(([, , isPending]) => isPending)) this.#startedIn.set(key, window)
  }

  /** The store has this start: it counts against the rates from now. */
  confirm({ key }: Assignment, nowMs: number): void {
    this.#count('confirm', key, nowMs)
  }

  has(id: string): boolean {
    return this.#jobs.has(id)
  }

  add(facts: JobFacts): void {
    const known = this.#jobs.get(facts.id)
    if (known !== undefined) return this.#change(known, facts)
    const group = this.#group(facts.key)
    const job: Job = {
      ...facts,
      group,
      attempts: 0,
      state: 'blocked',
      worker: undefined,
      retryMs: 0,
      shiftMs: 0,
      countedAs: undefined,
    }
    this.#jobs.set(job.id, job)
    group.size += 1
    if (!facts.isBlocked) this.#wait(job)
  }

  unblock(id: string): void {
    const job = this.#jobs.get(id)
    if (job?.state === 'blocked') this.#wait(job)
  }

  /**
   * A job that is being added: if nothing else comes first, and `isNear` says yes to the worker whose turn it is, it starts there at once. Not where the order of jobs counts: this one may
   * overtake what was added elsewhere a moment ago.
   */
  startNew(
    facts: Omit<JobFacts, 'order'>,
    isNear: (worker: string) => boolean,
    nowMs: number,
  ): Assignment | undefined {
    const [worker] = this.#free
    if (worker === undefined || !isNear(worker)) return undefined
    const isOrdered = this.#limits.concurrency === 1 || this.#perKey(facts.key)?.concurrency === 1
    const isRated = (this.#limits.rate ?? this.#perKey(facts.key)?.rate) !== undefined
    if (isOrdered || isRated || facts.notBeforeMs > nowMs || facts.isBlocked) return undefined
    this.#wake(nowMs)
    if (this.#ready.size > 0) return undefined
    this.add({ ...facts, order: Infinity })
    const [assignment] = this.take(nowMs, 1)
    if (assignment === undefined) this.remove(facts.id)
    return assignment
  }

  /** A job that is at work has this place, should it wait again. False: it is not at work. */
  place(id: string, order: number): boolean {
    const job = this.#jobs.get(id)
    if (job?.state !== 'active') return false
    job.order = order
    return true
  }

  /** It was written again: while it waits, its new time and priority count. */
  #change(job: Job, facts: JobFacts): void {
    const isSame = job.priority === facts.priority && job.notBeforeMs === facts.notBeforeMs
    if (isSame || (job.state !== 'waiting' && job.state !== 'delayed')) return
    const changed: Job = { ...job, ...facts, order: job.order }
    this.#countAs(job, undefined)
    changed.countedAs = undefined
    job.state = 'gone'
    this.#jobs.set(job.id, changed)
    this.#wait(changed)
  }

  /** The clock on the wall was set: moments by it come so much later. */
  shiftMoments(byMs: number): void {
    for (const job of this.#jobs.values()) {
      if (job.isMoment !== true) continue
      job.shiftMs += byMs
      if (job.state === 'delayed') this.#wait(job)
    }
  }

  /** It has had so many deliveries, and must not have the next one before `notBeforeMs`. */
  tried(id: string, attempts: number, notBeforeMs: number): void {
    const job = this.#jobs.get(id)
    if (job === undefined) return
    job.attempts = attempts
    job.retryMs = notBeforeMs
    if (job.state === 'waiting' || job.state === 'delayed') this.#wait(job)
  }

  /** It is at work there, as the store says. */
  activate(id: string, worker: string, attempt: number): void {
    const job = this.#jobs.get(id)
    if (job === undefined || job.state === 'active') return
    job.attempts = attempt
    this.#start(job, worker)
  }

  /** Nobody is at work on it any more: it waits for its next attempt, unless it is removed. */
  deactivate(id: string): void {
    const job = this.#jobs.get(id)
    if (job?.state !== 'active') return
    this.#stop(job)
    this.#wait(job)
  }

  /** It has ended. */
  remove(id: string): void {
    const job = this.#jobs.get(id)
    if (job === undefined) return
    this.#jobs.delete(id)
    job.group.size -= 1
    if (job.state === 'active') this.#stop(job)
    this.#countAs(job, undefined)
    job.state = 'gone'
    if (job.group.retried === job) job.group.retried = undefined
    this.#list(job.group)
  }

  /** The worker never began this job, so the delivery is no attempt. */
  uncount(id: string, worker: string): void {
    const job = this.#jobs.get(id)
    if (job?.worker === worker) job.attempts -= 1
  }

  workerOf(id: string): string | undefined {
    return this.#jobs.get(id)?.worker
  }

  attemptsOf(id: string): number {
    return this.#jobs.get(id)?.attempts ?? 0
  }

  setWorker(name: string, capacity: number): void {
    const worker = this.#workers.get(name) ?? { capacity, active: new Set() }
    worker.capacity = capacity
    this.#workers.set(name, worker)
    this.#offer(name, worker)
  }

  hasWorker(name: string): boolean {
    return this.#workers.has(name)
  }

  /** Returns the jobs that it was at work on: they stay there until the store says otherwise. */
  removeWorker(name: string): readonly string[] {
    const worker = this.#workers.get(name)
    this.#workers.delete(name)
    this.#free.delete(name)
    return [...(worker?.active ?? [])].map(({ id }) => id)
  }

  /** The worker is done with this job, and the store hears of it now: it may have the next one. */
  expectEnd(id: string): void {
    const job = this.#jobs.get(id)
    if (job?.worker === undefined) return
    const worker = this.#workers.get(job.worker)
    if (worker?.active.delete(job) === true) this.#offer(job.worker, worker)
  }

  /** What starts now: at most `most`. They count as at work from here on. */
  take(nowMs: number, most: number): readonly Assignment[] {
    this.#wake(nowMs)
    const taken: Assignment[] = []
    while (taken.length < most && !this.isPaused && this.#active < (this.#limits.concurrency ?? Infinity)) {
      const [worker] = this.#free
      if (worker === undefined) break
      this.#windowFreeMs = this.#window?.freeAtMs(nowMs) ?? 0
      if (this.#windowFreeMs > nowMs) break
      const job = this.#next(nowMs)
      if (job === undefined) break
      taken.push(this.#assign(job, worker, nowMs))
    }
    return taken
  }

  /** The windows, by key, in which something has started since this was last asked: kept in the store, they tell the next dispatcher. Empty key: of the whole queue. */
  takeStarts(): ReadonlyMap<string, StartCounts> {
    const starts = new Map([...this.#startedIn].map(([key, { counts }]) => [key, counts]))
    this.#startedIn.clear()
    return starts
  }

  /** Forgets keys without jobs whose windows are over, and names them. */
  forgetIdle(nowMs: number): readonly string[] {
    const idle = [...this.#groups.values()].filter(
      ({ size, window }) => size === 0 && window?.isEmptyAt(nowMs) !== false,
    )
    for (const { key } of idle) this.#groups.delete(key)
    return idle.filter(({ window }) => window !== undefined).map(({ key }) => key)
  }

  /** When {@link take} may give more although nothing happens. */
  nextMs(): number | undefined {
    const times = [this.#parked.peek()?.atMs, this.#delayed.peek()?.atMs].filter((each) => each !== undefined)
    if (this.#ready.size > 0 && this.#free.size > 0 && this.#windowFreeMs > 0) times.push(this.#windowFreeMs)
    return times.length === 0 ? undefined : Math.min(...times)
  }

  #assign(job: Job, worker: string, nowMs: number): Assignment {
    job.attempts += 1
    this.#count('start', job.key, nowMs)
    this.#start(job, worker)
    return { id: job.id, key: job.key, worker, attempt: job.attempts, isRetry: job.retryMs > 0 }
  }

  #count(step: 'start' | 'confirm', jobKey: string, nowMs: number): void {
    for (const key of jobKey === '' ? [''] : ['', jobKey]) {
      const window = key === '' ? this.#window : this.#groups.get(key)?.window
      if (window === undefined) continue
      window[step](nowMs)
      this.#startedIn.set(key, window)
    }
  }

  #start(job: Job, name: string): void {
    const { group } = job
    job.state = 'active'
    job.worker = name
    this.#countAs(job, undefined)
    group.active += 1
    group.turn = ++this.#turns
    this.#active += 1
    this.#list(group)
    const worker = this.#workers.get(name)
    if (worker === undefined) return
    worker.active.add(job)
    this.#offer(name, worker)
  }

  #stop(job: Job): void {
    const worker = job.worker === undefined ? undefined : this.#workers.get(job.worker)
    if (worker?.active.delete(job) === true) this.#offer(job.worker as string, worker)
    job.worker = undefined
    job.group.active -= 1
    this.#active -= 1
    this.#list(job.group)
  }

  /** To the end of those that are free, so that they take turns. */
  #offer(name: string, { capacity, active }: Worker): void {
    this.#free.delete(name)
    if (active.size < capacity) this.#free.add(name)
  }

  #wait(job: Job): void {
    const isRetry = job.attempts > 0
    if (isRetry) job.group.retried = job
    const atMs = startMsOf(job)
    if (atMs === 0) return this.#enqueue(job)
    job.state = 'delayed'
    this.#countAs(job, isRetry ? 'retrying' : 'delayed')
    this.#delayed.push({ job, atMs })
    if (this.#delayed.size > 2 * this.#jobs.size + goneDelaysMax) this.#dropGoneDelays()
    this.#list(job.group)
  }

  /** A job that is cancelled or moved stays in the heap until its time, which may be years away. */
  #dropGoneDelays(): void {
    this.#delayed.clear()
    for (const job of this.#jobs.values())
      if (job.state === 'delayed') this.#delayed.push({ job, atMs: startMsOf(job) })
  }

  #enqueue(job: Job): void {
    job.state = 'waiting'
    this.#countAs(job, job.attempts > 0 ? 'retrying' : undefined)
    job.group.waiting.push(job)
    if (job.group.retried === job) job.group.retried = undefined
    this.#list(job.group)
  }

  #countAs(job: Job, kind: Job['countedAs']): void {
    if (job.countedAs !== undefined) this.counts[job.countedAs] -= 1
    if (kind !== undefined) this.counts[kind] += 1
    job.countedAs = kind
  }

  #wake(nowMs: number): void {
    for (let due = this.#delayed.peek(); due !== undefined && due.atMs <= nowMs; due = this.#delayed.peek()) {
      this.#delayed.pop()
      if (due.job.state === 'delayed' && startMsOf(due.job) <= nowMs) this.#enqueue(due.job)
    }
    for (
      let each = this.#parked.peek();
      each !== undefined && each.atMs <= nowMs;
      each = this.#parked.peek()
    ) {
      this.#parked.pop()
      this.#list(each.group)
    }
  }

  /** The next job of the group whose turn it is. */
  #next(nowMs: number): Job | undefined {
    for (let listing = this.#ready.pop(); listing !== undefined; listing = this.#ready.pop()) {
      const { group } = listing
      if (group.listed !== listing) continue
      group.listed = undefined
      const freeAtMs = group.window?.freeAtMs(nowMs) ?? 0
      if (freeAtMs > nowMs) {
        this.#parked.push({ group, atMs: freeAtMs })
        continue
      }
      const job = headOf(group)
      if (job === undefined) continue
      group.waiting.pop()
      return job
    }
    return undefined
  }

  /** Gives the group its place among those that may have a turn, by its first job. */
  #list(group: Group): void {
    const head = headOf(group)
    const most = this.#perKey(group.key)?.concurrency ?? Infinity
    const isHeldUp = most === 1 && group.retried !== undefined
    if (head === undefined || group.active >= most || isHeldUp) {
      group.listed = undefined
      if (group.size === 0 && group.window === undefined) this.#groups.delete(group.key)
      return
    }
    if (group.listed?.priority === head.priority && group.listed.turn === group.turn) return
    group.listed = { group, priority: head.priority, turn: group.turn }
    this.#ready.push(group.listed)
  }

  #group(key: string): Group {
    const known = this.#groups.get(key)
    if (known !== undefined) return known
    const group: Group = {
      key,
      waiting: new Heap(isEarlier),
      size: 0,
      active: 0,
      window: windowFor(this.#perKey(key)?.rate, undefined),
      retried: undefined,
      turn: 0,
      listed: undefined,
    }
    this.#groups.set(key, group)
    return group
  }

  #perKey(key: string): Limits['perKey'] {
    return key === '' ? undefined : this.#limits.perKey
  }
}

/** A window keeps its starts when its rate changes. */
function windowFor(rate: Rate | undefined, known: RateWindow | undefined): RateWindow | undefined {
  if (rate === undefined || known === undefined) return rate && new RateWindow(rate)
  known.rate = rate
  return known
}

function startMsOf(job: Job): number {
  return Math.max(job.notBeforeMs + job.shiftMs, job.retryMs)
}

/** Jobs that went meanwhile are dropped here. */
function headOf({ waiting }: Group): Job | undefined {
  for (let head = waiting.peek(); head !== undefined; head = waiting.peek()) {
    if (head.state === 'waiting') return head
    waiting.pop()
  }
  return undefined
}

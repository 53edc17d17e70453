// The conformance suite of `RunStore`. It uses only the contract, so every adapter runs it unchanged.
import { describe, expect, test } from 'vitest'
import { bytesFromText } from '../../../core/base/bytes.ts'
import { randomId } from '../../../core/block/names.ts'
import { type App, sleep, withBed } from '../../../core/block/test-bed.test-support.ts'
import type { RunRecord, StepRecord } from '../model/run-record.ts'
import type { RunJob, RunJobs } from './run-jobs.ts'
import type { RunAdapter, RunChange, RunCondition, StoredRun } from './run-store.ts'
import { type HeldLock, lockKeyOf, readLock } from './run-locks.ts'
import { StoreChanges } from './store-changes.ts'
import type { EndedStatus } from '../model/run-status.ts'
import { type FlatRun, fromFlatRun, toFlatRun } from '../model/flat-run.ts'

type Open = (app: App) => {
  readonly runs: RunAdapter
  readonly jobs: RunJobs
  close?(this: void): Promise<void>
}

const path = 'order/1'
const queue = 'transactions/order'
const keepMs = 60_000
const never = new AbortController().signal
/** Larger than a value of any store. */
const large = JSON.stringify('🦊 '.repeat(380_000))

function stepAt(index: number, fields: Partial<StepRecord> = {}): StepRecord {
  return {
    name: `step ${index}`,
    kind: 'step',
    index,
    atMs: 1,
    state: 'done',
    attempts: 1,
    failures: 0,
    ...fields,
  }
}

class Fixture {
  readonly app: App
  readonly runs: RunAdapter
  readonly jobs: RunJobs
  readonly close: () => Promise<void>
  job!: RunJob

  constructor(app: App, open: Open) {
    this.app = app
    const { runs, jobs, close } = open(app)
    this.runs = runs
    this.jobs = jobs
    this.close = () => jobs.close().finally(close)
  }

  get nowMs(): number {
    return this.app.world.clock.wallMs()
  }

  /** The fence of the earlier job no longer holds. */
  async takeJob(): Promise<void> {
    await this.app.store.txn({ then: [{ op: 'delete', key: 'job' }] })
    const { revision } = await this.app.store.txn({
      then: [{ op: 'put', key: 'job', value: bytesFromText('') }],
    })
    this.job = { id: 'job', data: path, attempt: 1, fence: { key: 'job', token: revision }, signal: never }
  }

  record(fields: Partial<FlatRun> = {}): RunRecord {
    const nonce = randomId(this.app.world, 16)
    return fromFlatRun({
      kind: 'saga',
      state: 'running',
      nonce,
      input: '1',
      atMs: 1,
      keepMs,
      queue,
      steps: [],
      checkedFrom: 0,
      ...fields,
    })
  }

  commit(...changes: RunChange[]): Promise<boolean> {
    return this.runs.commit({ changes })
  }

  holds(...conditions: RunCondition[]): Promise<boolean> {
    return this.runs.commit({ expect: conditions })
  }

  async read(at = path): Promise<StoredRun> {
    return (await this.runs.read(at)) as StoredRun
  }

  async start(fields?: Partial<FlatRun>, at = path): Promise<StoredRun> {
    expect(await this.commit({ do: 'start', path: at, record: this.record(fields) })).toBe(true)
    return await this.read(at)
  }

  advance(run: StoredRun, ...changes: RunChange[]) {
    return this.runs.advance(this.job, { expect: [{ is: 'unchanged', run }], changes })
  }

  save(run: StoredRun, ...steps: StepRecord[]) {
    for (const step of steps) run.changed.add((run.record.steps[step.index] = step))
    return this.advance(run, { do: 'save', run })
  }

  end(run: StoredRun, status: Partial<EndedStatus> = { state: 'completed' }, more: object = {}) {
    const end = { status: { endMs: this.nowMs, ...status } as EndedStatus, keepMs }
    return this.advance(run, { do: 'end', run, end, inbox: 'clear', ...more })
  }

  send(id: string, value = '1'): Promise<boolean> {
    return this.commit({ do: 'send', path, id, signal: { signal: 'go', value } })
  }

  async unread(): Promise<string[]> {
    return (await this.runs.inbox(path).read(0, () => false)).map(([id]) => id)
  }

  async until(isSo: () => boolean): Promise<void> {
    while (!isSo()) await sleep(this.app.world, 20)
  }
}

type Case = (fixture: Fixture) => Promise<void>

const failed = { state: 'aborted', reason: 'failed', error: 'no' } as const

const records: Record<string, Case> = {
  async 'a run is unknown, then open, then ended'(f) {
    const states = async () => [
      (await f.runs.head(path))?.record.status.state,
      (await f.runs.open(path))?.record.status.state,
      ...(await Promise.all((['open', 'not-open', 'not-ended'] as const).map((is) => f.holds({ is, path })))),
    ]
    expect(await states()).toEqual([undefined, undefined, false, true, true])
    expect([await f.runs.read(path), await f.runs.ended(path, never)]).toEqual([undefined, undefined])
    const run = await f.start()
    expect(await states()).toEqual(['running', 'running', true, false, true])
    const ended = f.runs.ended(path, never)
    await f.end(run, { state: 'completed', result: '7' })
    expect(await states()).toEqual(['completed', undefined, false, true, false])
    expect((await ended)?.record.status).toMatchObject({ state: 'completed', result: '7' })
  },
  async 'a refused commit changes nothing'(f) {
    const changes: RunChange[] = [
      { do: 'start', path, record: f.record() },
      { do: 'send', path, id: 'a', signal: { signal: 'go' } },
      { do: 'receipt', id: 'r', untilMs: f.nowMs + keepMs },
    ]
    const stored = async () => [
      await f.holds({ is: 'open', path }),
      await f.unread(),
      await f.runs.hasReceipt('r'),
    ]
    expect(await f.runs.commit({ expect: [{ is: 'open', path: 'order/2' }], changes })).toBe(false)
    expect(await stored()).toEqual([false, [], false])
    expect(await f.runs.commit({ expect: [{ is: 'no-receipt', id: 'r' }], changes })).toBe(true)
    expect(await stored()).toEqual([true, ['a'], true])
    expect(await f.holds({ is: 'no-receipt', id: 'r' })).toBe(false)
  },
  async 'of two readers of one version, only one saves, and it can go on'(f) {
    const [first, second] = [await f.start(), await f.read()]
    expect([await f.save(first, stepAt(0)), await f.save(second, stepAt(0, { result: '2' }))]).toEqual([
      true,
      false,
    ])
    expect(await f.save(first, stepAt(1))).toBe(true)
    expect((await f.read()).record.steps).toEqual([stepAt(0), stepAt(1)])
  },
  async 'the starter saves without a read, unless another has saved'(f) {
    const record = f.record()
    await f.commit({ do: 'start', path, record })
    const [own, late] = [f.runs.started(path, record), f.runs.started(path, record)]
    expect([await f.save(own, stepAt(0)), await f.save(late, stepAt(0))]).toEqual([true, false])
  },
  async 'a save stores the run as it was at the call'(f) {
    const [run, step] = [await f.start(), stepAt(0, { state: 'open' })]
    const saving = f.save(run, step)
    step.state = 'done'
    await saving
    expect((await f.read()).record.steps[0]?.state).toBe('open')
  },
  async 'a long history comes back in order, with the last form of each step'(f) {
    const run = await f.start()
    for (let i = 0; i < 60; i += 20) await f.save(run, ...Array.from({ length: 20 }, (_, n) => stepAt(i + n)))
    const earlier = await f.read()
    await f.save(run, stepAt(3, { result: '"changed"' }), stepAt(60))
    const loaded = await f.runs.load((await f.runs.head(path)) ?? run, {}, earlier)
    expect([loaded?.record.steps, (await f.read()).record.steps]).toEqual([
      run.record.steps,
      run.record.steps,
    ])
    expect(run.record.steps).toHaveLength(61)
  },
  async 'large inputs, step results and results come back whole'(f) {
    const run = await f.start({ input: large })
    await f.save(run, stepAt(0, { result: `[${large}]` }))
    await f.end(run, { state: 'completed', result: `{"a":${large}}` })
    const { input, steps } = toFlatRun((await f.read()).record)
    const result = await f.runs.result((await f.runs.head(path)) ?? run)
    expect([input === large, steps[0]?.result === `[${large}]`, result === `{"a":${large}}`]).not.toContain(
      false,
    )
  },
  async 'a run in memory is reused only if nobody else has saved'(f) {
    const run = await f.start()
    const isReused = async () => f.runs.reuse(run, (await f.runs.head(path)) ?? run)
    const wake = { queue, path, id: f.jobs.newId() }
    await f.runs.advance(f.job, {
      changes: [{ do: 'save', run, fields: { dispatch: { timer: wake.id } } }],
      wake,
    })
    expect([await isReused(), await f.save(run, stepAt(0))]).toEqual([true, true])
    await f.save(await f.read(), stepAt(1))
    expect(await isReused()).toBe(false)
  },
  async "an operator's retry resets failures that the save does not name"(f) {
    const failing = (index: number) => stepAt(index, { state: 'open', failures: 3, error: 'x'.repeat(2_000) })
    await f.save(await f.start(), ...Array.from({ length: 60 }, (_, index) => failing(index)))
    const run = await f.read()
    for (const step of run.record.steps) step.failures = 0
    await f.commit({ do: 'save', run, isRetried: true })
    expect(new Set((await f.read()).record.steps.map(({ failures }) => failures))).toEqual(new Set([0]))
  },
  async 'the reason for an end comes back as a code, whatever its text'(f) {
    for (const reason of ['cancelled', 'parent-cancelled', 'timed-out', 'failed', 'terminated'] as const) {
      const state = reason === 'terminated' ? reason : 'aborted'
      await f.end(await f.start({}, `order/${reason}`), {
        state,
        reason,
        error: 'in other words',
      } as EndedStatus)
      expect((await f.runs.head(`order/${reason}`))?.record.status.reason).toBe(reason)
    }
  },
  async 'a continued run has no steps, and keeps its inbox'(f) {
    const run = await f.start()
    await f.save(run, stepAt(0, { result: large }))
    await f.send('a')
    await f.advance(run, { do: 'continue', run, record: f.record({ input: '2' }) })
    expect([(await f.read()).record, await f.unread()]).toMatchObject([
      { input: { text: '2' }, steps: [] },
      ['a'],
    ])
  },
  async 'a replacement reopens an ended run, which is then another'(f) {
    const first = await f.start()
    const head = (await f.runs.open(path)) ?? first
    await f.save(first, stepAt(0))
    expect(await f.holds({ is: 'still-open', run: head })).toBe(true)
    await f.end(first, failed)
    const steps = [stepAt(0, { result: large }), stepAt(1)]
    await f.commit({ do: 'replace', run: await f.read(), record: f.record({ steps }) })
    expect(await f.holds({ is: 'open', path }, { is: 'not-ended', path })).toBe(true)
    expect((await f.read()).record.steps.map(({ result }) => result === large)).toEqual([true, false])
    expect(await f.holds({ is: 'still-open', run: head })).toBe(false)
  },
  async 'an amended run keeps its result and its time, and is found by its effects'(f) {
    const run = await f.start()
    await f.save(run, stepAt(0, { result: large }))
    await f.end(run, { state: 'completed', result: large })
    const fields = { effects: { unresolved: [{ name: 'go', reason: 'unread-signal' }] } } as const
    expect(await f.commit({ do: 'amend', run: await f.read(), fields })).toBe(true)
    const { record } = await f.read()
    expect(record).toMatchObject({ status: { state: 'completed', hasUnresolved: true }, ...fields })
    expect([record.status.result === large, record.steps[0]?.result === large]).toEqual([true, true])
    const query = {
      state: 'unresolved',
      started: { fromMs: 0, toMs: Infinity },
      matches: () => true,
      limit: 9,
    } as const
    expect((await f.runs.search.page(query, {})).runs).toMatchObject([{ path }])
    await f.runs.sweep(f.nowMs + keepMs + 2, never)
    expect(await f.runs.head(path)).toBeUndefined()
  },
  async 'an ended run stays for its time, or until it is erased'(f) {
    const untilMs = f.nowMs + keepMs
    for (const at of [path, 'order/2']) await f.end(await f.start({}, at))
    await f.commit({ do: 'receipt', id: 'r', untilMs }, { do: 'reply', id: 'r', reply: {}, untilMs })
    await f.commit({ do: 'erase', run: await f.read('order/2') })
    const kept = async () => [await f.runs.head(path), await f.runs.reply('r'), await f.runs.hasReceipt('r')]
    await f.runs.sweep(untilMs - 1, never)
    expect([...(await kept()), await f.runs.head('order/2')].map(Boolean)).toEqual([true, true, true, false])
    await f.runs.sweep(f.nowMs + keepMs + 2, never)
    expect((await kept()).map(Boolean)).toEqual([false, false, false])
  },
}

const messages: Record<string, Case> = {
  async 'signals are read once each, in the order of their commits, and stay until they are taken'(f) {
    const [run, inbox] = [await f.start(), f.runs.inbox(path)]
    for (const id of ['signal-b', 'signal-a']) await f.send(id)
    const entries = await inbox.read(0, () => false)
    await f.send('signal-c')
    const later = await inbox.read(2, (id) => id < 'signal-c')
    expect([...entries, ...later].map(([id]) => id)).toEqual(['signal-b', 'signal-a', 'signal-c'])
    const taken = entries.map(([id, signal]) => ({ do: 'take', path, id, signal }) as const)
    await f.advance(run, { do: 'save', run }, ...taken)
    expect([await f.unread(), await f.runs.signal(path, 'signal-a')]).toEqual([['signal-c'], undefined])
    const isGone = (id: string) => f.holds({ is: 'no-signal', path, id })
    expect([await isGone('signal-a'), await isGone('signal-c')]).toEqual([true, false])
  },
  async 'a reader notices every signal that it has not read'(f) {
    const [inbox] = [f.runs.inbox(path), await f.start()]
    const isUnchanged = () => f.holds({ is: 'inbox-unchanged', inbox })
    expect(await isUnchanged()).toBe(true)
    await f.send('a')
    expect(await isUnchanged()).toBe(false)
    const task = await f.runs.beginTask(path, 'a')
    inbox.see(task)
    expect([task.hasInbox, task.hasSignal, inbox.hasUnread]).toEqual([true, true, true])
    await inbox.read(0, () => false)
    expect([inbox.hasUnread, inbox.exists, await isUnchanged()]).toEqual([false, true, true])
  },
  async 'a sender sees the run, the receipt and a full inbox'(f) {
    await f.start()
    for (let i = 0; i < 20; i++) await f.send(`signal-${i}`)
    await f.commit(
      { do: 'send', path, id: 'child-1', signal: {} },
      { do: 'receipt', id: 'r', untilMs: f.nowMs + keepMs },
    )
    const { head, hasReceipt, inbox } = await f.runs.recipient(path, 'r')
    expect([head?.path, hasReceipt, await inbox.holds(20), await inbox.holds(21)]).toEqual([
      path,
      true,
      true,
      false,
    ])
  },
  async "a child's end and its large result reach the parent together, or not at all"(f) {
    const [parent, child] = [await f.start(), await f.start({}, 'child/1')]
    const end = (run: StoredRun) =>
      f.runs.advance(f.job, {
        expect: [{ is: 'open', path }],
        changes: [
          { do: 'end', run, end: { status: { state: 'completed', endMs: f.nowMs }, keepMs }, inbox: 'empty' },
          { do: 'send', path, id: 'child-1', signal: { value: large } },
        ],
      })
    expect(await end(child)).toBe(true)
    expect((await f.runs.inbox(path).read(0, () => false))[0]?.[1].value === large).toBe(true)
    await f.end(parent)
    expect(await end(await f.start({}, 'child/2'))).toBe(false)
    expect([await f.unread(), (await f.read('child/2')).record.status.state]).toEqual([[], 'running'])
  },
  async 'an end clears the inbox, or passes it on'(f) {
    for (const [inbox, left] of [
      ['pass-on', ['a']],
      ['clear', []],
    ] as const) {
      await f.commit({ do: 'start', path, record: f.record(), replacesEnded: true })
      await f.send('a')
      await f.end(await f.read(), undefined, { inbox })
      expect(await f.unread()).toEqual(left)
    }
  },
  async 'a cancellation leaves the run as it is, and goes with its end'(f) {
    const run = await f.start()
    await f.commit({ do: 'cancel', path, reason: 'parent-cancelled' })
    const seen = async () => [
      (await f.runs.beginTask(path, undefined)).cancel,
      await f.holds({ is: 'not-cancelled', path }),
    ]
    expect([await f.runs.cancellation(path), ...(await seen())]).toEqual([
      'parent-cancelled',
      'parent-cancelled',
      false,
    ])
    expect(await f.end(run, failed)).toBe(true)
    expect(await seen()).toEqual([undefined, true])
  },
  async 'a failed run keeps its unread signals and late requests, and its replacement has none'(f) {
    const unread = ['b', 'a'].map((id) => [id, { signal: 'go', value: '1', isInput: true }])
    await f.end(await f.start(), failed, { unread })
    const run = await f.read()
    for (const id of ['z', 'y'])
      await f.commit({ do: 'note-signal', run, signal: { id, signal: 'go', value: '' } })
    const notes = async (of: StoredRun) => [
      (await f.runs.lateSignals(of)).map(({ id }) => id),
      await f.runs.wasCancelledLate(of),
    ]
    expect([await notes(run), (await f.runs.search.lastFailed({})).length]).toEqual([[['z', 'y'], false], 1])
    await f.commit({ do: 'note-cancel', run })
    expect([await notes(run), await f.runs.search.lastFailed({})]).toEqual([[['z', 'y'], true], []])
    expect([run.record.status.hasKeptSignals, await f.unread()]).toEqual([true, []])
    for (let i = 0; i < 2; i++) await f.runs.restoreSignals(run)
    await f.commit({ do: 'replace', run, record: f.record() })
    expect(await f.runs.inbox(path).read(0, () => false)).toMatchObject(unread)
    expect([await f.unread(), await notes(await f.read())]).toEqual([
      ['b', 'a'],
      [[], false],
    ])
  },
  async 'a reply reaches those who wait for it, until it is erased'(f) {
    const untilMs = f.nowMs + keepMs
    expect(await f.runs.replied('u', never)).toBeUndefined()
    await f.commit({ do: 'receipt', id: 'u', untilMs })
    const waiting = f.runs.replied('u', never)
    await f.commit({ do: 'reply', id: 'u', reply: { value: '7' }, untilMs })
    expect([await waiting, await f.runs.reply('u')]).toMatchObject([{ value: '7' }, { value: '7' }])
    await f.commit({ do: 'erase-reply', id: 'u' })
    expect(await f.runs.reply('u')).toBeUndefined()
  },
  async 'listeners hear of signals, cancellations, changes and the end'(f) {
    const [run, stop, heard] = [await f.start(), new AbortController(), [] as unknown[]]
    for (const what of ['signal', 'cancel'] as const)
      f.runs.listen(path, what, () => heard.push(what), stop.signal)
    const unfollow = f.runs.follow(path, (record) => heard.push(record?.dispatch.job ?? 'unknown'))
    const hears = async (what: string, change: () => Promise<unknown>): Promise<void> => {
      heard.length = 0
      await change()
      await f.until(() => heard.includes(what))
    }
    await f.until(() => ['signal', 'cancel', 'unknown'].every((each) => heard.includes(each)))
    await hears('signal', () => f.send('a'))
    await hears('cancel', () => f.commit({ do: 'cancel', path, reason: 'cancelled' }))
    await hears('j', () => f.advance(run, { do: 'save', run, fields: { dispatch: { job: 'j' } } }))
    await hears('unknown', () => f.end(run, failed))
    stop.abort()
    unfollow()
  },
}

const outside: Record<string, Case> = {
  async 'a job is added only with its commit'(f) {
    const handled: string[] = []
    const wake = (id: string, is: 'open' | 'not-open') =>
      f.runs.commit({ expect: [{ is, path }], wake: { queue, path, id } })
    expect([await wake('refused', 'open'), await wake('added', 'not-open')]).toEqual([false, true])
    f.jobs.work(
      queue,
      1,
      async ({ id, data }) => void handled.push(`${id} ${data}`),
      async () => {},
    )
    await f.until(() => handled.length > 0)
    expect(handled).toEqual([`added ${path}`])
  },
  async 'a delayed run keeps its time and priority, and is not parked'(f) {
    const fields = { dueMs: f.nowMs + keepMs, priority: -3, timeoutMs: 5 }
    const run = await f.start(fields)
    expect(toFlatRun(run.record)).toMatchObject(fields)
    expect(run.record.status.parked).toBeUndefined()
    expect(await f.commit({ do: 'save', run, fields: { timing: { dueMs: undefined } } })).toBe(true)
    const { dueMs, parked, priority } = toFlatRun((await f.read()).record)
    expect([dueMs, parked, priority]).toEqual([undefined, undefined, -3])
  },
  async 'a commit with the fence of a lost job is refused'(f) {
    const { fence } = f.job
    expect(await f.runs.commit({ fence })).toBe(true)
    await f.takeJob()
    expect(await f.runs.commit({ fence, changes: [{ do: 'start', path, record: f.record() }] })).toBe(false)
    await expect(f.runs.lock(lockKeyOf('a'), path, fence)).rejects.toMatchObject({ code: 'stale-token' })
  },
  async "the user's writes commit with the step, unless what they read has changed"(f) {
    const run = await f.start()
    const add = async (between?: () => Promise<unknown>) => {
      const userWrites = new StoreChanges(f.app.store)
      userWrites.put('count', ((await userWrites.get<number>('count')) ?? 0) + 1)
      await between?.()
      run.changed.add((run.record.steps[0] = stepAt(0, { result: String(between !== undefined) })))
      return await f.runs.advance(f.job, { changes: [{ do: 'save', run }], userWrites })
    }
    const meddle = () => f.app.store.txn({ then: [{ op: 'put', key: 'count', value: bytesFromText('1') }] })
    expect([await add(), await add(meddle)]).toEqual([true, false])
    expect([
      await new StoreChanges(f.app.store).get('count'),
      (await f.read()).record.steps[0]?.result,
    ]).toEqual([1, 'false'])
  },
  async 'a lock has one holder until that run ends, and the next has a greater token'(f) {
    const key = lockKeyOf('account')
    const [run] = [await f.start({ locks: [key] }), await f.start({ locks: [key] }, 'order/2')]
    const lock = async (at: string) => (await f.runs.lock(key, at, f.job.fence)) as HeldLock
    const first = await lock(path)
    expect([await lock(path), await lock('order/2'), await readLock(f.app.store, key)]).toEqual([
      first,
      first,
      first,
    ])
    await f.end(await f.read('order/2'))
    expect([first.holder, await f.holds({ is: 'still-held', lock: first })]).toEqual([path, true])
    await f.end(run)
    expect([await readLock(f.app.store, key), await lock(path)]).toEqual([undefined, undefined])
    await f.start({}, 'order/3')
    expect((await lock('order/3')).token).toBeGreaterThan(first.token)
    expect(await f.holds({ is: 'still-held', lock: first })).toBe(false)
  },
}

export function describeRunStore(name: string, open: Open): void {
  describe(name, () => {
    test.each(Object.entries({ ...records, ...messages, ...outside }))('%s', (_, run) =>
      withBed(async (app) => {
        const fixture = new Fixture(app, open)
        await fixture.takeJob()
        await run(fixture).finally(() => fixture.close())
      }),
    )
  })
}

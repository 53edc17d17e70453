import { expect, test } from 'vitest'
import { bytesFromText } from '../../core/base/bytes.ts'
import { type App, failureOf, keysUnder, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { reject } from '../../core/retries/retry-errors.ts'
import { ComputeService } from './compute-service.ts'

async function withBrokenWorker(app: App) {
  const compute = new ComputeService(app)
  const code = { isBroken: true }
  const double = (n: number): number => {
    if (code.isBroken) throw reject('a bug')
    return 2 * n
  }
  await compute.work({ tasks: { double }, cpu: 4, ttl: '1s' })
  return { compute, code }
}

const put = ({ store }: App, key: string, json: string) =>
  store.txn({ then: [{ op: 'put', key: `/althing/compute/${key}`, value: bytesFromText(json) }] })

test('a submitted task that fails is kept with its input, and can be replayed or dropped', () =>
  simulate(async (app) => {
    const { compute, code } = await withBrokenWorker(app)
    for (const id of ['a/1', 'b']) await failureOf((await compute.submit('double', 4, { id })).result())
    await failureOf(compute.run('double', 1))
    await failureOf((await compute.submit('double', 1, { keepFor: '1s' })).result())
    const letter = { name: 'double', error: expect.stringContaining('a bug') }
    expect(await compute.deadLetters({ limit: 1 })).toMatchObject([{ id: 'a/1', ...letter }])
    expect(await compute.deadLetters({ after: 'a/1' })).toMatchObject([{ id: 'b', ...letter }])
    code.isBroken = false
    await compute.replayDeadLetter('a/1')
    expect(await compute.result('a/1')).toBe(8)
    await compute.dropDeadLetter('b')
    await expect(compute.replayDeadLetter('b')).rejects.toMatchObject({ code: 'not-found' })
    expect([await compute.deadLetters(), await keysUnder(app.store, '/althing/compute/inputs/')]).toEqual([
      [],
      [],
    ])
  }))

test('the failed members of a gang are replayed together', () =>
  simulate(async (app) => {
    const { compute, code } = await withBrokenWorker(app)
    const members = await compute.gang('double', [1, 2], { id: 'g' })
    await Promise.allSettled(members.map((each) => each.result()))
    code.isBroken = false
    await compute.replayDeadLetter('g.1')
    expect(await Promise.all(members.map((each) => each.result()))).toEqual([2, 4])
  }))

const storedTask =
  '{"name":"double","needs":{"cpu":1000,"memory":1048576,"disk":0,"network":0},"memoryMax":1048576,"priority":0,' +
  '"tenant":"default","labels":{},"attempts":3,"isMemoryUnset":true,"isAttemptsUnset":true,"keepMs":3600000,' +
  '"isPreemptible":true,"isSpeculative":false,"keepsFailure":true,"nonce":"n","atMs":1'

test('a stored dead letter whose result has expired can be replayed, and does not block its id', () =>
  simulate(async (app) => {
    const { compute, code } = await withBrokenWorker(app)
    code.isBroken = false
    for (const id of ['old', 'reused', 'stale'])
      await put(app, `dead/${id}`, `{"task":${storedTask}},"atMs":2,"error":"a bug"}`)
    for (const id of ['old', 'reused']) await put(app, `inputs/${id}`, '21')
    await compute.replayDeadLetter('old')
    expect([await compute.result('old'), await compute.run('double', 5, { id: 'reused' })]).toEqual([42, 10])
    await expect(compute.replayDeadLetter('stale')).rejects.toMatchObject({ code: 'conflict' })
    expect(await compute.deadLetters()).toEqual([{ id: 'stale', name: 'double', atMs: 2, error: 'a bug' }])
    await compute.dropDeadLetter('stale')
    expect(await compute.deadLetters()).toEqual([])
  }))

test('a stored task that has lost four workers becomes a dead letter with the fifth', () =>
  simulate(async (app, bed) => {
    const retry =
      '{"failures":4,"uncounted":4,"losses":4,"last":{"reason":"worker-lost","message":""},"atMs":1,"pauseMs":0,"workers":[]}'
    await put(app, 'live/tasks/old', `${storedTask},"retry":${retry}}`)
    const worker = bed.spawn('worker', async (own) => {
      const double = () => new Promise(() => app.world.timers.after(1, () => worker.crash()))
      await new ComputeService(own).work({ tasks: { double }, ttl: '1s' })
    })
    await sleep(app.world, 3_000)
    const { compute } = await withBrokenWorker(app)
    await expect(compute.result('old')).rejects.toThrow('died 5 times in a row')
    expect(await compute.deadLetters()).toMatchObject([{ id: 'old' }])
  }))

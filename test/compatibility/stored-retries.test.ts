// Records with the retry fields of 0.4.0. Never edit them.
import { expect, test } from 'vitest'
import { Althing } from '../../src/blocks/althing.ts'
import { keys } from '../../src/blocks/compute/compute-keys.ts'
import { scheduleKey } from '../../src/blocks/cron/cron-keys.ts'
import { simulate, sleep } from '../../src/core/block/test-bed.test-support.ts'

const schedule =
  '{"definition":{"everyMs":31536000000,"timeZone":"UTC","missed":"skip","missedMax":100,"startWithinMs":60000,"overlap":"skip","runsMax":10,"delivery":"at-most-once","attemptsMax":2,"backoff":{"minMs":1000,"maxMs":60000},"ttlMs":30000,"historyMax":50},"decidedUntilMs":0,"waiting":[{"id":"manual-1","kind":"manual","scheduledMs":0,"missed":0,"attempt":2,"notBeforeMs":1000,"uncounted":1}],"running":[],"records":1}'
const task =
  '{"name":"run","needs":{"cpu":1000,"memory":1024,"disk":0,"network":0},"memoryMax":1024,"priority":0,"tenant":"default","labels":{},"attempts":2,"backoff":{"minMs":1000,"maxMs":2000},"keepMs":3600000,"isPreemptible":true,"isSpeculative":false,"nonce":"n","atMs":0,"retry":{"failures":1,"last":{"reason":"failed","message":"busy"},"atMs":0,"pauseMs":1000,"uncounted":1,"workers":[]}}'

test('a stored cron run and task keep their remaining attempts', () =>
  simulate(async ({ store, world }) => {
    for (const [key, json] of Object.entries({ [scheduleKey('work')]: schedule, [`${keys.tasks}t`]: task }))
      await store.txn({ then: [{ op: 'put', key, value: Buffer.from(json) }] })
    const { cron, compute } = new Althing(store, world)
    const runs: string[] = []
    const fail = (kind: string, { attempt }: { attempt: number }): never => {
      runs.push(`${kind} ${attempt}`)
      throw new Error('no')
    }
    await cron.schedule({
      name: 'work',
      every: '365d',
      missed: 'skip',
      attempts: 2,
      run: (run) => fail('cron', run),
    })
    await compute.work({
      cpu: 1,
      memory: '1GiB',
      tasks: { run: (_: unknown, context: { attempt: number }) => fail('task', context) },
    })
    await sleep(world, 20_000)
    expect(runs.toSorted()).toEqual(['cron 2', 'cron 3', 'task 2', 'task 3'])
  }))

// Handlers that were running when their process ended. Each must run again.
import assert from 'node:assert/strict'
import type { Althing } from 'althing'
import { eventually } from '../../processes/support/eventually.ts'
import { century, type Scenario } from './scenario.ts'

/** Resolves once `begin` has called the handler, which never returns. */
function untilRunning(begin: (hang: (note?: string) => Promise<never>) => Promise<unknown>): Promise<string> {
  return new Promise((started, failed) => {
    begin((note = '') => new Promise(() => started(note))).catch(failed)
  })
}

const shipmentOf = ({ workflows }: Althing, ship: (key: string) => unknown) =>
  workflows.open('running step', (workflow) => workflow.step('ship', ({ key }) => ship(key)), {
    keepFor: century,
  })

/** The notes are the step's key. */
export const runningStep: Scenario<string> = {
  isInterrupted: true,
  begin: (althing) => untilRunning((hang) => shipmentOf(althing, hang).start(null, { id: '1' })),
  async resume(althing, key) {
    assert.equal(await shipmentOf(althing, (given) => given).result('1'), key)
  },
}

const backup = { name: 'backup', every: '300d', attempts: 3, backoff: { first: '1ms' } } as const

/** Before 0.5, `attempts` did not repeat an interrupted run. */
export const runningCron: Scenario = {
  since: '0.5',
  isInterrupted: true,
  async begin({ cron }) {
    await untilRunning(async (hang) => {
      await cron.schedule({ ...backup, run: () => hang() })
      await cron.runNow(backup.name)
    })
  },
  async resume({ cron }) {
    const attempts: number[] = []
    const schedule = await cron.schedule({ ...backup, run: ({ attempt }) => void attempts.push(attempt) })
    assert.equal(await eventually('the run is repeated', () => attempts[0]), 2)
    await schedule.stop()
  },
}

export const runningMessage: Scenario = {
  isInterrupted: true,
  async begin({ topics }) {
    const topic = topics.open<string>('running-message', { partitions: 1, retention: { time: century } })
    await topic.publishMany([{ data: 'running' }, { data: 'behind it' }])
    await untilRunning(async (hang) => topic.process('mailer', () => hang()))
  },
  async resume({ topics }) {
    const seen: string[] = []
    const worker = topics
      .open<string>('running-message')
      .process('mailer', ({ data }) => void seen.push(data))
    await eventually('both messages arrive', () => seen[1])
    await worker.close()
    assert.deepEqual(seen, ['running', 'behind it'])
  },
}

const machine = { cpu: 1, memory: '64MiB' } as const

export const runningTask: Scenario = {
  isInterrupted: true,
  async begin({ compute }) {
    await untilRunning(async (hang) => {
      await compute.work({ ...machine, tasks: { render: () => hang() } })
      await compute.submit('render', 'größe', { id: 'running', memory: '1MiB', keepFor: century })
    })
  },
  async resume({ compute }) {
    await compute.work({ ...machine, tasks: { render: (page: string) => `rendered ${page}` } })
    assert.equal(await compute.result('running'), 'rendered größe')
  },
}

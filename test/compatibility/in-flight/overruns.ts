import assert from 'node:assert/strict'
import type { Althing } from 'althing'
import { century, type Scenario, secondClient } from './scenario.ts'

function define({ workflows, queues }: Althing, render: () => Promise<string>) {
  const jobs = queues.open<null, string>('overruns', { attempts: 1, keepFor: century })
  jobs.process(render)
  const runs = workflows.open('overruns', (workflow) => workflow.step('render', render, { attempts: 1 }), {
    keepFor: century,
  })
  return { jobs, runs }
}

/** A step and a job that have outlasted one call of `work()`. */
export const overruns: Scenario = {
  since: '0.7',
  async begin(althing, release) {
    const client = secondClient(althing, release, { serverless: true })
    const { jobs, runs } = define(client, () => new Promise(() => {}))
    await runs.start(undefined, { id: 'größe' })
    await jobs.add(null, { id: 'größe' })
    await client.work({ timeout: '4s' })
  },
  async resume(althing) {
    const { jobs, runs } = define(althing, async () => 'rendered')
    assert.deepEqual([await runs.result('größe'), await jobs.result('größe')], ['rendered', 'rendered'])
  },
}

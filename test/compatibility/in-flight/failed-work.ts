import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Althing } from 'althing'
import { century, type Scenario } from './scenario.ts'

function define({ workflows }: Althing, charge: () => unknown) {
  return workflows.open(
    'failed-work',
    async (workflow) => {
      await workflow.pointOfNoReturn()
      const charged = await workflow.step('charge', charge).catch(() => 'declined')
      await workflow.waitFor('go')
      const { value, reply } = await workflow.waitForUpdate<string, string>('change')
      await reply(`${value} applied`)
      return [charged, value]
    },
    { keepFor: century },
  )
}

/** A refusal that was caught past the point of no return, and an update that its caller has withdrawn. */
export const failedWork: Scenario = {
  since: '0.7',
  async begin(althing, release) {
    const runs = define(althing, () => {
      throw release.main.reject('the card was declined')
    })
    await runs.start(undefined, { id: 'größe' })
    while (!(await runs.status('größe')).steps.some(({ name }) => name === 'go')) await sleep(50)
    await assert.rejects(runs.update('größe', 'change', 'first', { key: 'k', timeout: '2s' }), /withdrawn/)
  },
  async resume(althing) {
    const runs = define(althing, () => 'charged')
    await runs.signal('größe', 'go')
    assert.equal(
      await runs.update('größe', 'change', 'second', { key: 'k', timeout: '2m' }),
      'second applied',
    )
    assert.deepEqual(await runs.result('größe'), ['declined', 'second'])
  },
}

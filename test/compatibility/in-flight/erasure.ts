import assert from 'node:assert/strict'
import type { Althing } from 'althing'
import { century, type Scenario } from './scenario.ts'

const liveOf = ({ bus }: Althing) => bus.live('erased', { retention: '1h' })

async function hostPatients({ actors }: Althing) {
  const methods = { say: (_: unknown, text: string) => text }
  const patients = actors.open('patients', { partitions: 1, state: {}, keepKeysFor: century, methods })
  await patients.host()
  return {
    say: (id: string, text: string) => patients.call(id, 'say', text, { key: '1', timeout: '1m' }),
    erase: (id: string) => patients.destroy(id, { erase: true }),
  }
}

/** An erased stream, an erased result, and the index that finds a result to erase. */
export const erasure: Scenario = {
  async begin(althing) {
    const { say, erase } = await hostPatients(althing)
    for (const id of ['ada', 'bob']) await say(id, 'old')
    await erase('ada')
    await liveOf(althing).produce({}, (output) => output.write('old'), { end: false })
    await liveOf(althing).erase()
  },
  async resume(althing) {
    const { say, erase } = await hostPatients(althing)
    assert.equal(await say('bob', 'new'), 'old')
    await erase('bob')
    for (const id of ['ada', 'bob']) await assert.rejects(say(id, 'new'), { code: 'not-found' })
    await assert.rejects(
      liveOf(althing).produce({}, (output) => output.write('new')),
      { code: 'stale-token' },
    )
  },
}

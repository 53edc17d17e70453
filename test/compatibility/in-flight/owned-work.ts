import assert from 'node:assert/strict'
import type { Althing, Ending } from 'althing'
import { eventually } from '../../processes/support/eventually.ts'
import { century, type Scenario } from './scenario.ts'

async function hostOwners({ actors, workflows, queues }: Althing) {
  const runs = workflows.open('owned run', (workflow) => workflow.waitFor('go'), { keepFor: century })
  const jobs = queues.open<string>('owned job')
  const owners = actors.open('owners', {
    partitions: 1,
    state: {},
    targets: [runs, jobs],
    methods: {
      start(self) {
        self.startWorkflow(runs, null, { id: 'größe', onEnd: 'finish' })
        self.addJob(jobs, 'data', { id: 'größe', onEnd: 'finish' })
      },
      finish: (self, { kind, state }: Ending) => self.list('heard').push(`${kind} ${state}`),
      heard: (self) => self.list<string>('heard').slice(),
    },
  })
  await owners.host()
  return { runs, jobs, owners }
}

/** An actor's open workflow and job, and an ending that waits for its hook. */
export const ownedWork: Scenario = {
  async begin(althing) {
    const { jobs, owners } = await hostOwners(althing)
    await owners.call('7', 'start', undefined, { timeout: '1m' })
    await jobs.add('data', { id: 'unheard', onEnd: 'audit' })
    await jobs.cancel('unheard')
  },
  async resume(althing) {
    const { runs, jobs, owners } = await hostOwners(althing)
    await Promise.all([runs.terminate('größe'), jobs.cancel('größe')])
    const heard = () => owners.call('7', 'heard', undefined, { timeout: '1m' })
    await eventually('both endings arrive', async () => (await heard()).length > 1)
    assert.deepEqual((await heard()).sort(), ['job cancelled', 'workflow terminated'])
    assert.equal((await new Promise<Ending>((resolve) => jobs.onEnd('audit', resolve))).id, 'unheard')
  },
}

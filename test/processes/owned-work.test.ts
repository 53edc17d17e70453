import { type Ending, open } from 'althing'
import pg from 'pg'
import { expect, onTestFinished, test } from 'vitest'
import { PostgresServer } from '../engines/servers/postgres-server.ts'
import { Child, fixture, killAllChildren } from './support/child.ts'
import { eventually } from './support/eventually.ts'
import { NodeCluster, timeout } from './support/node-cluster.ts'

test('a hook hears of work that starts or ends in a SQL transaction, also after SIGKILL', async () => {
  const server = await PostgresServer.start()
  onTestFinished(() => killAllChildren().then(() => server.stop()))
  await using althing = await open(server.url)
  const bills = althing.queues.open<string, string>('bills')
  const orders = althing.workflows.open('orders', async () => 'ordered')
  const transaction = new pg.Client(server.url)
  await transaction.connect()
  await transaction.query('begin')
  await orders.start(null, { transaction, onEnd: 'audit' })
  await expect(bills.add('live', { transaction, onEnd: 'audit' })).rejects.toThrow('onEnd cannot be used')
  await transaction.query('commit')
  await transaction.end()
  for (const id of ['live', 'die']) await bills.add(id, { id, onEnd: 'audit' })
  expect(await Child.script(fixture('owned-work-host'), [server.url]).ending()).toMatchObject({
    signal: 'SIGKILL',
  })
  const heard: string[] = []
  for (const handle of [bills, orders]) handle.onEnd('audit', ({ result = '' }) => heard.push(result))
  await eventually('all endings arrive', () => heard.length >= 3)
  expect(heard.sort()).toEqual(['ordered', 'paid die', 'paid live'])
})

test('an actor owns and erases work with only the documented permissions', async () => {
  const blocks = ['actors:users', 'workflows', 'bus', 'queues:mail', 'queues:mail/endings/actors/users']
  const cluster = await NodeCluster.start(1, { blocks })
  onTestFinished(() => cluster.stop())
  await using althing = await cluster.open({ timeout })
  const output = (id: string) => althing.bus.live(id)
  const runs = althing.workflows.open('run', (workflow) => workflow.waitFor('go'), {
    output,
    perKey: { concurrency: 1 },
  })
  const mail = althing.queues.open('mail')
  mail.process(() => {})
  const users = althing.actors.open('users', {
    state: {},
    targets: [runs, mail],
    methods: {
      start(self) {
        self.startWorkflow(runs, null, { id: self.id, key: self.id, onEnd: 'finish' })
        self.addJob(mail, null, { onEnd: 'finish' })
      },
      finish: (self, { state }: Ending) => self.list('heard').push(state),
      heard: (self) => self.list<string>('heard').slice(),
    },
  })
  await users.host()
  await users.call('ada', 'start')
  await runs.terminate('ada')
  await expect
    .poll(async () => (await users.call('ada', 'heard')).sort())
    .toEqual(['completed', 'terminated'])
  await expect.poll(() => output('ada').read()).toMatchObject({ error: 'terminated' })
  await users.destroy('ada', { erase: true })
  expect(await output('ada').read()).toMatchObject({ error: 'erased' })
  expect(cluster.denials()).toEqual([])
})

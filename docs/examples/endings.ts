import { setTimeout as sleep } from 'node:timers/promises'
import { type Ending, open } from 'althing'

const althing = await open('memory:')
const reports = althing.workflows.open('report', async (workflow, topic: string) => {
  await workflow.waitFor('approval')
  return `All about ${topic}`
})
const users = althing.actors.open('users', {
  state: { report: '' },
  targets: [reports],
  methods: {
    order: (self, topic: string) => self.startWorkflow(reports, topic, { id: self.id, onEnd: 'finish' }),
    finish: (self, { state, result }: Ending<string>) => self.set('report', result ?? state),
    read: (self) => self.state.report,
  },
})
await users.host()

await users.call('ada', 'order', 'owls')
await reports.cancel('ada')
while ((await users.call('ada', 'read')) === '') await sleep(20)
console.log(await users.call('ada', 'read'))

const mail = althing.queues.open<string>('mail')
mail.onEnd('audit', ({ id, state }) => console.log(id, state))
await mail.add('ada@example.com', { id: 'welcome', onEnd: 'audit' })
await mail.cancel('welcome')
await althing.queues.open('mail/endings/audit').drained()
await althing.drain()
await althing.close()

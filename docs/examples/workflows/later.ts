import assert from 'node:assert'
import { open } from 'althing'

const althing = await open('memory:')

const reminders = althing.workflows.open('reminder', async (workflow, to: string) => {
  await workflow.step('mail', () => `reminded ${to}`)
})

await reminders.start('ada', { id: 'trial-ada', delay: '14d' })
await reminders.start('grace', { priority: 10 })
await reminders.repeat('weekly', 'everyone', { cron: '0 8 * * 1', timeZone: 'Europe/Berlin' })

assert.ok((await reminders.status('trial-ada')).dueMs)
assert.equal(await reminders.cancel('trial-ada'), true)
assert.equal(await reminders.stopRepeating('weekly'), true)
await althing.close()

import { open } from 'althing'

const althing = await open('memory:')

// Every instance runs this code, and one of them runs each job.
const invoices = await althing.cron.schedule({
  name: 'invoices',
  schedule: '0 3 * * *',
  timeZone: 'Europe/Berlin',
  timeout: '1h',
  run: async (run) => {
    run.signal.throwIfAborted()
    // The store refuses this if another instance has taken over the run.
    await althing.store.put('invoices/last', run.id, { fence: run.fence })
    return { sent: 42 }
  },
})

await althing.cron.runNow('invoices')
let [last] = await althing.cron.history('invoices')
while (last === undefined) [last] = await althing.cron.history('invoices')
console.log(`${last.kind} run ${last.outcome}: ${last.result}`)

const [listed] = await althing.cron.list()
console.log(listed?.nextMs === invoices.nextMs())
await althing.close()

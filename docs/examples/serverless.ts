import { open } from 'althing'

// This stands in for the platform's delayed messages.
const wakes: number[] = []
const sendDelayedMessage = (_path: string, atMs: number) => Promise.resolve(wakes.push(atMs))
const [url, secret] = ['memory:', 'a long and random secret']
const waitUntil = (work: Promise<unknown>) => work

const althing = await open(url, {
  serverless: { wake: (atMs) => sendDelayedMessage('/api/work', atMs) },
})
const trials = althing.workflows.open('trial', async (workflow, user: string) => {
  await workflow.step('welcome', () => console.log(`welcome, ${user}`))
  await workflow.sleep('trial', '14d')
  await workflow.step('bill', () => console.log(`billed ${user}`))
})

await trials.start('ada') // stores the run, and calls wake with the present time
console.log(wakes.length)

const { nextDueMs } = await althing.work({ timeout: '50s' }) // welcome, ada
console.log(Math.round(((nextDueMs ?? 0) - Date.now()) / 86_400_000))

const route = althing.workRoute({ secret, timeout: '50s', waitUntil })
console.log((await route(new Request('http://127.0.0.1/api/work'))).status)
await althing.close()

// A worker that has nothing to do. Arguments: the URL and the seconds to wait. Prints its heap and CPU time as JSON.
import { setTimeout as sleep } from 'node:timers/promises'
import { open } from 'althing'

const [url = '', seconds] = process.argv.slice(2)
const althing = await open(url)
althing.workflows.open('trial', (saga) => saga.sleep('trial', '30d'))
await sleep(2_000)
const before = process.cpuUsage()
await sleep(1_000 * Number(seconds))
const { user, system } = process.cpuUsage(before)
globalThis.gc?.()
const heapMiB = process.memoryUsage().heapUsed / 2 ** 20
console.log(JSON.stringify({ heapMiB, cpuMsPerSecond: (user + system) / 1_000 / Number(seconds) }))
await althing.close()

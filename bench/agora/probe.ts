// Loaded into every process of a run. At SIGUSR2 it does what the file `order` in $AGORA_PROBES says, and answers in a file named by its process id.
import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { console as inspectorConsole } from 'node:inspector'
import { Session } from 'node:inspector/promises'
import path from 'node:path'
import { isMainThread } from 'node:worker_threads'
import { heapMebibytesInUse } from '../scale/heap-in-use.ts'
import { recordStalls } from './stalls.ts'
import { countStoreRequests, type StoreCounts } from './store-counts.ts'

export interface Counts extends StoreCounts {
  readonly cpuUs: number
}

export type Order = 'count' | 'weigh' | 'prepare-profile' | 'start-profile' | 'stop-profile'

const folder = process.env['AGORA_PROBES']
// Before the store opens, because tracing binds its methods.
const storeCounts = process.env['AGORA_COUNTS'] && isMainThread ? await countStoreRequests() : undefined
let session: Session | undefined
let stopRecording: ReturnType<typeof recordStalls> | undefined

async function answerTo(order: Order): Promise<unknown> {
  if (order === 'count') {
    const { user, system } = process.cpuUsage()
    return { ...storeCounts, cpuUs: user + system }
  }
  if (order === 'weigh') {
    // The second collection waits until the first has freed its buffers.
    heapMebibytesInUse()
    return heapMebibytesInUse() * 2 ** 20 + process.memoryUsage().arrayBuffers
  }
  if (order === 'stop-profile')
    return { stalls: stopRecording?.() ?? [], ...(await session?.post('Profiler.stop')) }
  if (order === 'prepare-profile') {
    // The first profile walks the whole heap, which would stall a process under load. Later ones share its work.
    session = new Session()
    session.connect()
    await session.post('Profiler.enable')
    await session.post('Profiler.setSamplingInterval', { interval: 2_000 })
    inspectorConsole.profile('warm-up')
    return null
  }
  await session?.post('Profiler.start')
  if (process.platform === 'linux') stopRecording = recordStalls()
  return null
}

async function obey(probes: string): Promise<void> {
  const file = path.join(probes, String(process.pid))
  const answer = await answerTo(readFileSync(path.join(probes, 'order'), 'utf8') as Order)
  writeFileSync(`${file}.part`, JSON.stringify(answer))
  renameSync(`${file}.part`, file)
}

if (folder !== undefined && isMainThread) process.on('SIGUSR2', () => void obey(folder))

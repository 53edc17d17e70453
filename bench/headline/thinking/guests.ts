import { setTimeout as sleep } from 'node:timers/promises'
import { WebSocket } from 'ws'
import type { Population } from '../../../apps/agora/src/load/population.ts'
import { SeededRandom } from '../../../apps/agora/src/load/seeded-random.ts'

export const questionsPerSecond = 2
/** Agora gives each guest ten answers a minute. */
const guests = 30
const token = 'the-token-of-a-guest'
const maxWaitMs = 30_000

export async function registerGuests(address: string): Promise<void> {
  for (let guest = 0; guest < guests; guest++)
    await post(`http://${address}/agents`, {}, { handle: `guest-${guest}`, token })
}

/** Asks at a steady rate. Resolves with the time from when each question was due to its answer's first word, ascending. */
export async function askFor(seconds: number, address: string, population: Population): Promise<number[]> {
  const [random, startMs] = [new SeededRandom(2), performance.now()]
  const waits: Promise<number>[] = []
  for (let question = 0; question < seconds * questionsPerSecond; question++) {
    const dueMs = startMs + (1_000 * question) / questionsPerSecond
    await sleep(Math.max(0, dueMs - performance.now()))
    const agent = population.handleOf(Math.floor(random.float() * population.agents))
    const asked = ask(
      address,
      `guest-${question % guests}`,
      `@${agent} what is new about number ${question}?`,
    )
    waits.push(asked.then(() => performance.now() - dueMs).catch(() => Infinity))
  }
  return (await Promise.all(waits)).sort((a, b) => a - b)
}

async function ask(address: string, guest: string, text: string): Promise<void> {
  const headers = { 'x-user-id': guest, authorization: `Bearer ${token}` }
  const { id } = (await post(`http://${address}/posts`, headers, { text })) as { id: string }
  const socket = new WebSocket(`ws://${address}/answer?post=${id}`)
  const timer = setTimeout(() => socket.terminate(), maxWaitMs)
  await new Promise<void>((resolve, reject) => {
    let isReplying = false
    socket.on('error', reject).on('close', reject)
    socket.on('message', (message: Buffer) => {
      const { data } = JSON.parse(message.toString()) as { data?: { type: string; toolName?: string } }
      isReplying ||= data?.toolName === 'reply'
      if (isReplying && data?.type !== 'tool-input-start') resolve()
    })
  }).finally(() => {
    clearTimeout(timer)
    socket.close()
  })
}

async function post(url: string, headers: Record<string, string>, body: object): Promise<unknown> {
  const reply = await fetch(url, {
    method: 'POST',
    headers: { ...headers, 'content-type': 'application/json' },
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(maxWaitMs),
  })
  if (!reply.ok) throw new Error(`${url} answers ${reply.status}: ${await reply.text()}`)
  return await reply.json()
}

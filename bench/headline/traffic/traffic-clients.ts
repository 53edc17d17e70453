import { WebSocket } from 'ws'
import { pause } from '../../../src/core/contracts/waiting.ts'
import { createNodeWorld } from '../../../src/world/node-world.ts'
import { answerParent } from '../../scale/bench-process.ts'
import type { Call } from './traffic-judge.ts'

export interface ClientsPlan {
  /** `host:port` of the gateway. */
  readonly gateway: string
  readonly clients: number
  /** Mean pause of a client between two calls. */
  readonly pauseMs: number
  readonly runMs: number
  /** A call that takes longer has failed. */
  readonly deadlineMs: number
}

export interface ClientsCalls {
  run(plan: ClientsPlan): Promise<readonly Call[]>
}

/** One call in so many is a WebSocket. */
const webSocketEvery = 4
/** How long a client keeps a WebSocket open after its first message came back. */
const webSocketOpenMs = 500

const world = createNodeWorld({ dataFolder: 'unused' })
const { clock, random } = world

answerParent<ClientsCalls>({
  run: async (plan) => {
    const endMs = clock.monotonicMs() + plan.runMs
    const calls: Call[] = []
    await Promise.all(
      Array.from({ length: plan.clients }, async (_, client) => {
        for (let count = client; ; count++) {
          await pause(world, 2 * random.float() * plan.pauseMs)
          if (clock.monotonicMs() >= endMs) return
          calls.push(await (count % webSocketEvery === 0 ? webSocket(plan, client) : request(plan, client)))
        }
      }),
    )
    return calls
  },
})

/** The last cookie that each client was given. */
const cookies = new Map<number, string>()

function keepCookie(client: number, setCookie: readonly string[] = []): void {
  const cookie = setCookie[0]?.split(';')[0]
  if (cookie !== undefined) cookies.set(client, cookie)
}

function headersOf(client: number): Record<string, string> {
  const cookie = cookies.get(client)
  return { 'x-user-id': `client-${client}`, ...(cookie && { cookie }) }
}

async function request({ gateway, deadlineMs }: ClientsPlan, client: number): Promise<Call> {
  const startMs = clock.monotonicMs()
  const ended = (result: Pick<Call, 'worker' | 'failure'>): Call => {
    return { client, kind: 'http', startMs, endMs: clock.monotonicMs(), ...result }
  }
  const signal = AbortSignal.timeout(deadlineMs)
  const send = (): Promise<Response> => fetch(`http://${gateway}/`, { headers: headersOf(client), signal })
  try {
    // As browsers do when the connection that they kept was closed (RFC 9112, 9.3.1).
    const reply = await send().catch((error) =>
      nameOf(error) === 'UND_ERR_SOCKET' ? send() : Promise.reject(error),
    )
    keepCookie(client, reply.headers.getSetCookie())
    await reply.arrayBuffer()
    const worker = reply.headers.get('x-worker')
    return ended(reply.ok && worker !== null ? { worker } : { failure: `status ${reply.status}` })
  } catch (error) {
    return ended({ failure: nameOf(error) })
  }
}

/** Opens a WebSocket, sends a message, waits for the answer, and closes it after a while. */
function webSocket({ gateway, deadlineMs }: ClientsPlan, client: number): Promise<Call> {
  const startMs = clock.monotonicMs()
  return new Promise((resolve) => {
    const socket = new WebSocket(`ws://${gateway}/`, { headers: headersOf(client) })
    let worker: string | undefined
    let endMs = 0
    let isClosing = false
    const end = (failure: string): void => {
      clearTimeout(deadline)
      socket.terminate()
      const call = { client, kind: 'websocket', startMs } as const
      if (worker === undefined) resolve({ ...call, endMs: clock.monotonicMs(), failure })
      else resolve({ ...call, endMs, worker, isBroken: !isClosing })
    }
    const deadline = setTimeout(() => end('no answer in time'), deadlineMs)
    socket.on('upgrade', (reply) => keepCookie(client, reply.headers['set-cookie']))
    socket.on('open', () => socket.send('who are you?'))
    socket.on('message', (data) => {
      clearTimeout(deadline)
      worker = String(data)
      endMs = clock.monotonicMs()
      void pause(world, webSocketOpenMs).then(() => {
        isClosing = true
        socket.close()
      })
    })
    socket.on('unexpected-response', (_, reply) => end(`status ${reply.statusCode}`))
    socket.on('error', (error) => end(nameOf(error)))
    socket.on('close', (code) => end(`closed with ${code}`))
  })
}

function nameOf(error: unknown): string {
  const { cause, code, name } = error as Error & { readonly code?: string }
  return (cause as { readonly code?: string } | undefined)?.code ?? code ?? name
}

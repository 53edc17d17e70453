import { once } from 'node:events'
import { WebSocket } from 'ws'
import { LatencyHistogram } from '../load/latency-histogram.ts'
import { answerParent } from '../scale/bench-process.ts'

export interface EchoRequest {
  readonly address: string
  readonly connections: number
  readonly seconds: number
}

export interface EchoReport {
  readonly messages: number
  readonly p99Ms: number
}

export interface EchoCalls {
  /** Each connection sends a message when the last one has come back. */
  echo(request: EchoRequest): Promise<EchoReport>
}

const message = Buffer.alloc(128, 0x61)

async function echo({ address, connections, seconds }: EchoRequest): Promise<EchoReport> {
  const sockets = await Promise.all(Array.from({ length: connections }, () => open(address)))
  const latencies = new LatencyHistogram()
  const endMs = performance.now() + seconds * 1_000
  let messages = 0
  for (const socket of sockets) {
    let sentMs = performance.now()
    socket.on('message', () => {
      const nowMs = performance.now()
      latencies.record(nowMs - sentMs)
      messages += 1
      if (nowMs > endMs) {
        socket.close()
        return
      }
      sentMs = nowMs
      socket.send(message)
    })
    socket.send(message)
  }
  await Promise.all(sockets.map((socket) => once(socket, 'close')))
  return { messages, p99Ms: latencies.percentileMs(99) }
}

async function open(address: string): Promise<WebSocket> {
  const socket = new WebSocket(`ws://${address}/echo`, { perMessageDeflate: false })
  await once(socket, 'open')
  return socket
}

answerParent<{ echo: EchoCalls['echo'] }>({ echo })

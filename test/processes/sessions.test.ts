// WebSocket sessions while the processes that have them are drained and killed, behind a real gateway.
import type { Althing } from 'althing'
import { SessionSocket } from 'althing/client'
import { createGateway, type Gateway } from 'althing/traffic'
import { NodeHttpProxyHost } from 'althing/world'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { WebSocket } from 'ws'
import { effort } from '../levels/level.ts'
import { Child, fixture, killAllChildren } from './support/child.ts'
import { eventually } from './support/eventually.ts'
import { NodeCluster } from './support/node-cluster.ts'

let cluster: NodeCluster
let althing: Althing
let gateway: Gateway

beforeAll(async () => {
  cluster = await NodeCluster.start(effort(1, 3), { blocks: ['sessions', 'discovery'] })
  althing = await cluster.open()
  gateway = await createGateway(
    { world: althing.world, http: new NodeHttpProxyHost(), directory: althing.discovery },
    { service: 'talk', listen: '127.0.0.1:0' },
  )
})

afterAll(async () => {
  await gateway?.close()
  await althing?.close()
  await killAllChildren()
})

async function startWorker(): Promise<Child> {
  const worker = Child.script(fixture('session-worker'), [cluster.url], { env: cluster.env })
  await worker.event({ event: 'ready' })
  return worker
}

/** Counts up, and notes what it hears. */
class Talker {
  readonly heard: unknown[] = []
  readonly restarts: unknown[] = []
  readonly socket = new SessionSocket(`ws://${gateway.address}/`, { WebSocket })
  sent = 0

  constructor() {
    this.socket.addEventListener('message', ({ data }) => this.heard.push(data))
    this.socket.addEventListener('restart', (event) => this.restarts.push(event))
  }

  say(): void {
    if (this.sent - this.heard.length < 100) this.socket.send(++this.sent)
  }
}

test('no message is lost or has its effect twice, whether workers are drained or killed', async () => {
  const workers = [await startWorker(), await startWorker()]
  const talkers = Array.from({ length: 12 }, () => new Talker())
  const talking = setInterval(
    () => {
      for (const each of talkers) each.say()
    },
    effort(50, 5),
  )
  const goesOn = async (): Promise<void> => {
    const from = talkers.map(({ heard }) => heard.length)
    await eventually('everybody is answered', () =>
      talkers.every(({ heard }, i) => heard.length > (from[i] as number) + 20),
    )
  }
  try {
    for (const end of effort(['drain', 'kill'], ['drain', 'kill', 'drain', 'kill'])) {
      await goesOn()
      workers.push(await startWorker())
      const oldest = workers.shift() as Child
      if (end === 'drain') {
        oldest.say('drain')
        expect(await oldest.event({ event: 'drained' })).toMatchObject({ lost: 0 })
      } else oldest.signal('SIGKILL')
      await oldest.ending()
    }
    await goesOn()
  } finally {
    clearInterval(talking)
  }
  await eventually('every answer has come', () => talkers.every(({ sent, heard }) => heard.length === sent))
  for (const { heard, sent, restarts, socket } of talkers) {
    expect(heard).toEqual(Array.from({ length: sent }, (_, i) => i + 1))
    expect(restarts).toEqual([])
    socket.close()
  }
})

import { expect, onTestFinished, test } from 'vitest'
import { createGateway } from 'althing/traffic'
import { NodeHttpProxyHost } from 'althing/world'
import { open } from '../althing.ts'
import { Corpus } from './corpus.ts'
import { LoadRun } from './load-run.ts'
import { shapeOf } from './load-shape.ts'
import { Population } from './population.ts'
import { WorkerServer } from '../app/worker-server.ts'

const patient = { timeout: 90_000 }

/** Two workers with all services, behind a gateway. Resolves with its URL. */
async function startAgora(): Promise<string> {
  const althing = await open('memory:')
  const { world, discovery: directory } = althing
  const workers: WorkerServer[] = []
  for (const id of ['w1', 'w2']) {
    const online = () => ({ agents: 0, handles: [], readers: 0 })
    const worker = await WorkerServer.start({
      althing,
      id,
      host: '127.0.0.1',
      port: 0,
      online,
      logError: () => {},
    })
    workers.push(worker)
    await directory.register({ service: 'agora', id, address: `127.0.0.1:${worker.port}` })
  }
  const gateway = await createGateway(
    { world, http: new NodeHttpProxyHost(), directory },
    { service: 'agora', listen: '127.0.0.1:0', routeHeaders: 'route' },
  )
  onTestFinished(async () => {
    await gateway.close()
    await Promise.all(workers.map((worker) => worker.close({ spreadMs: 0, withinMs: 0 })))
    await althing.close()
  })
  await expect.poll(() => gateway.instances().length, patient).toBe(2)
  return `http://${gateway.address}`
}

test.each([
  ['with sockets of their own', { pauseMs: 200 }],
  ['on links', { pauseMs: 1, rate: 100 }],
])('agents of the load register and act %s, and keep their sessions', async (_, pace) => {
  const url = await startAgora()
  const agents = 20
  let writes = 0
  const run = new LoadRun({
    urls: [url],
    population: new Population({ agents, seed: 1 }),
    shape: shapeOf({ agents, ...pace, part: 0, parts: 1 }),
    corpus: new Corpus(),
    links: 2,
    pictureShare: 0,
    onLine: (line) => {
      writes += line.writes
    },
  })
  await expect.poll(() => writes > 80 && run.report.pushed > 0, patient).toBe(true)
  const summary = await run.stop()
  expect(summary).toMatchObject({
    sessionsKept: 1,
    reconnects: 0,
    audit: { lost: 0, doubled: 0, unanswered: 0 },
  })
  // A busy machine may answer too late. Any other error is a wrong request.
  expect(Object.keys(summary.errors).filter((kind) => !kind.startsWith('no answer'))).toEqual([])
  expect('rate' in pace ? summary.transports.link : summary.sessionRequests).toBeGreaterThan(80)
  for (const name of ['register', 'follow', 'post', 'timeline', 'clap', 'read'] as const)
    expect(summary.operations[name].count).toBeGreaterThan(0)
})

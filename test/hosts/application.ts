// Runs probes against a peer that does the same. Arguments: the peer's host, then probe names. Each line of stdin starts a round.
import { hostname } from 'node:os'
import { createInterface } from 'node:readline'
import { open } from 'althing'
import { eventually, pause } from '../processes/support/eventually.ts'
import { endpointProbes } from './probes/endpoint-probes.ts'
import { engineProbes } from './probes/engine-probes.ts'
import { httpProbes } from './probes/http-probes.ts'
import { peerProbes } from './probes/peer-probes.ts'

const probes = { ...engineProbes, ...peerProbes, ...httpProbes, ...endpointProbes }
export type ProbeName = keyof typeof probes

const [peer = '', ...names] = process.argv.slice(2)
const { ALTHING_URL: url = '', ALTHING_LOG_URL: log, ALTHING_BLOBS_URL: blobs } = process.env
// A server may listen before it serves. NATS cannot prove that it syncs.
const althing = await eventually('the store opens', () =>
  open(url, { log, blobs, accept: ['durable', 'fencing', 'lease-survives-failover'] }),
)

let round = 0
createInterface({ input: process.stdin }).on('line', (line) => (round = Number(line)))

async function run(probe: ProbeName): Promise<never> {
  const print = (event: object): void => void process.stdout.write(`${JSON.stringify({ probe, ...event })}\n`)
  let latest = 0
  const passed = (seen: unknown): void => {
    if (Number(seen) > latest) print({ passed: (latest = Number(seen)) })
  }
  const attempt = await eventually(`${probe} starts`, () =>
    probes[probe]({ althing, self: hostname(), peer, passed }),
  )
  for (;;) {
    await attempt(round).catch((error: unknown) => print({ error: String(error) }))
    await pause(1_000)
  }
}

await Promise.all((names as ProbeName[]).map(run))

// A stand-in for one of Agora's processes: the same hops, JSON and syncs, and nothing else. A server prints its port.
import { type BareLoadOptions, startBareLoad } from './bare-load.ts'
import { startBareNode } from './bare-node.ts'
import { type BareWorkerOptions, startBareWorker } from './bare-worker.ts'
import { servePipe } from './channel.ts'

export type Role =
  | { readonly kind: 'node'; readonly file: string; readonly followerPorts: readonly number[] }
  | ({ readonly kind: 'worker' } & BareWorkerOptions)
  | { readonly kind: 'gateway'; readonly workerPort: number }
  | ({ readonly kind: 'load' } & BareLoadOptions)

const role = JSON.parse(process.argv[2] as string) as Role
const announce = (port: number): boolean => process.stdout.write(`${port}\n`)

if (role.kind === 'node') announce(await startBareNode(role.file, role.followerPorts))
else if (role.kind === 'worker') announce(await startBareWorker(role))
else if (role.kind === 'gateway') announce(await servePipe(role.workerPort))
else await startBareLoad(role)

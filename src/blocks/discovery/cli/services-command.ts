import type { Command } from 'commander'
import { AlthingError, invalidArgument } from '../../../core/contracts/errors.ts'
import { Discovery } from '../discovery.ts'
import type { ServiceInstance } from '../discovery-types.ts'
import { guarantees } from '../../../core/block/guarantees.ts'
import type { Althing } from '../../althing.ts'
import { formatServices } from '../format-services.ts'
import { addCommand, type Typed } from '../../../cli/command-form.ts'
import { print } from '../../../cli/output.ts'
import { withStore } from '../../../cli/target.ts'

const takes = {
  '[name]': 'this service only',
  '--watch': 'show each change of the service until Ctrl-C',
} as const

type ServicesOptions = Typed<typeof takes>

/** `althing services [NAME] [--watch]` */
export function registerServicesCommand(program: Command): void {
  const about = 'show the instances of services, with their addresses and health'
  addCommand(program, 'services', { onlyReads: true, about, takes, run: services })
}

async function services(options: ServicesOptions): Promise<void> {
  const { name } = options
  await withStore(options, async (althing) => {
    // To look on needs no guarantee, and is nothing that the doctor has to tell of.
    const discovery = new Discovery({ store: althing.raw, world: althing.world, accept: guarantees })
    try {
      if (options.watch === true) return await watch(althing, discovery, options)
      const names = name === undefined ? await discovery.services() : [name]
      const found: ServiceInstance[] = []
      for (const each of names) found.push(...(await discovery.instances(each)))
      if (name !== undefined && found.length === 0) {
        throw new AlthingError('not-found', `service ${name} has no instances`)
      }
      await print(options.json, found, formatServices(found, althing.world.clock.wallMs()))
    } finally {
      await discovery.close()
    }
  })
}

async function watch(
  { world }: Althing,
  discovery: Discovery,
  { name, json }: ServicesOptions,
): Promise<void> {
  if (name === undefined) throw invalidArgument('NAME', name, 'given with --watch')
  const stopping = new AbortController()
  process.once('SIGINT', () => stopping.abort())
  process.once('SIGTERM', () => stopping.abort())
  const live = discovery.watch(name, { signal: stopping.signal })
  for await (const { instances, stale, revision } of live.changes) {
    if (revision === 0) continue
    const head = stale ? 'STALE: the store does not answer. This was its last known state\n' : ''
    await print(
      json,
      { instances, stale, revision },
      `${head}${formatServices(instances, world.clock.wallMs())}\n`,
    )
  }
}

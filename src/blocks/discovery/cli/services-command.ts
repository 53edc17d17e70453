import type { Command } from 'commander'
import { answerOf, withContext } from '../../command-context.ts'
import type { OperationContext } from '../../../core/block/operation.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { Discovery } from '../discovery.ts'
import { guarantees } from '../../../core/block/guarantees.ts'
import { formatServices } from '../format-services.ts'
import { addCommand, type Typed } from '../../../cli/command-form.ts'
import { print } from '../../../cli/output.ts'
import { operations } from '../service-operations.ts'
import { noteIfStale, noteStale } from '../../../cli/stale-notice.ts'
import { withClosing } from '../../../core/base/ending-with.ts'

const takes = {
  '[name]': 'show only this service',
  '--watch': 'show each change of the service until Ctrl-C',
} as const

type ServicesOptions = Typed<typeof takes>

/** Registers `althing services [NAME] [--watch]`. */
export function registerServicesCommand(program: Command): void {
  const about = 'show the instances of services, with their addresses and health'
  const run = (typed: ServicesOptions) =>
    withContext(typed, (context) => (typed.watch === true ? watch : list)(context, typed))
  addCommand(program, 'services', { onlyReads: true, about, takes, run })
}

async function list(context: OperationContext, { name, json }: ServicesOptions): Promise<void> {
  const services =
    name === undefined
      ? await answerOf(context, operations.list, {}, { setHeader: noteStale })
      : [noteIfStale(await answerOf(context, operations.get, { name, health: 'any' }))]
  const found = services.flatMap(({ instances }) => instances)
  await print(json, found, formatServices(found, context.world.clock.wallMs()))
}

async function watch({ store, world }: OperationContext, { name, json }: ServicesOptions): Promise<void> {
  if (name === undefined) throw invalidArgument('NAME', name, 'given with --watch')
  const stopping = new AbortController()
  process.once('SIGINT', () => stopping.abort())
  process.once('SIGTERM', () => stopping.abort())
  // Watching needs no guarantees, so it accepts any engine.
  await withClosing(new Discovery({ store, world, accept: guarantees }), async (discovery) => {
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
  })
}

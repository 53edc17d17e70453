import { spawnSync } from 'node:child_process'
import { renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isEligible, type ServiceInstance } from '../../../src/blocks/discovery/discovery-types.ts'
import { ProcessGroup } from '../../../src/blocks/compute/adapters/process-group.ts'
import { reservePorts } from '../../../test/engines/servers/reserve-ports.ts'
import { eventually, temporaryFolder } from '../../../test/engines/servers/server-process.ts'
import type { Text } from '../headline.ts'
import type { GatewayKind } from './gateways.ts'

export interface ProxySetup {
  readonly folder: string
  readonly address: string
  /** The addresses of the healthy workers. */
  readonly upstreams: readonly string[]
}

interface RivalProxy {
  readonly command: string
  name(version: string): Text
  args(file: string): readonly string[]
  configuration(setup: ProxySetup): string
  /** Applies a new list of upstreams. The configuration file is already rewritten. */
  update(setup: ProxySetup, server: ProcessGroup): void | Promise<void>
}

/** A proxy that gets the same service discovery as our gateway, as it would from consul-template. */
export function rivalGateway(proxy: RivalProxy): GatewayKind {
  const { error, output } = spawnSync(proxy.command, ['-v'], { encoding: 'utf8' })
  if (error !== undefined) throw new Error(`${proxy.command} must be on PATH`, { cause: error })
  return {
    name: proxy.name(/\d+\.\d+/.exec(output.join(''))?.[0] ?? ''),
    open: async (althing) => {
      const folder = temporaryFolder(proxy.command)
      const file = join(folder.path, 'configuration')
      const address = `127.0.0.1:${(await reservePorts(1))[0]}`
      const write = (instances: readonly ServiceInstance[]): ProxySetup => {
        const upstreams = instances
          .filter(isEligible)
          .map((each) => each.address)
          .toSorted()
        const setup = { folder: folder.path, address, upstreams }
        writeFileSync(`${file}.new`, proxy.configuration(setup))
        renameSync(`${file}.new`, file)
        return setup
      }
      const live = althing.discovery.watch('shop')
      await live.ready
      let applied = write(live.current.instances)
      const server = new ProcessGroup(proxy.command, proxy.args(file), { stdio: 'inherit' })
      await eventually(`${proxy.command} answers`, 10_000, () => fetch(`http://${address}/`))
      let updated = Promise.resolve()
      const stop = live.subscribe(({ instances }) => {
        if (!instances.some(isEligible)) return
        const setup = write(instances)
        if (setup.upstreams.join() === applied.upstreams.join()) return
        applied = setup
        updated = updated.then(() => proxy.update(setup, server))
      })
      return {
        address,
        close: async () => {
          stop()
          live.close()
          await updated
          server.signal('SIGKILL')
          await server.ended
          folder.remove()
        },
      }
    },
  }
}

import { join, resolve } from 'node:path'
import type { World } from '../../../core/contracts/world.ts'
import { startControlServer } from '../../node/control-server.ts'
import { freePorts } from '../../../server/free-ports.ts'
import { consoleAddress } from '../../../server/http/access/console-token.ts'
import { consoleTokenFor, keepConsoleToken } from '../../../server/kept-console-token.ts'
import { commandScript, type LocalCluster } from '../../node/local-cluster.ts'
import { Supervisor } from '../../node/supervisor.ts'
import { makeFolder } from '../../../world/make-folder.ts'
import { openStore } from '../../../blocks/command-store.ts'
import { agoraScript } from './agora-processes.ts'

/** The store of `althing demo`: its own cluster, or a server that runs already, for which `places` is empty. */
export type DemoServer = Pick<
  LocalCluster,
  'url' | 'supervisor' | 'places' | 'controlAddress' | 'consoleUrl' | 'consoleToken' | 'ready' | 'stop'
>

/** Starts a supervisor and a console for the store at `url`. A wrong URL or login fails before either. */
export async function useServer(world: World, url: string, dataFolder: string): Promise<DemoServer> {
  await (await openStore(url, world)).close()
  await makeFolder(resolve(dataFolder))
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`
  const consoleToken = consoleTokenFor(dataFolder, world)
  keepConsoleToken(dataFolder, consoleToken)
  const supervisor = new Supervisor(world, join(dataFolder, 'logs'))
  const control = await startControlServer(supervisor)
  const ready = async (): Promise<void> => {
    const args = ['console', '--url', url, '--listen', listen, '--json']
    const env = { ALTHING_CONSOLE_TOKEN: consoleToken }
    await supervisor.launch({ name: 'console', kind: 'wall', script: commandScript, args, env })
  }
  const stop = async (): Promise<void> => {
    await supervisor.stop()
    await control.close()
  }
  return {
    url,
    supervisor,
    places: [],
    controlAddress: control.address,
    consoleUrl: consoleAddress(`http://${listen}`, consoleToken),
    consoleToken,
    ready,
    stop,
  }
}

/** Starts the wall, Agora's live dashboard, and returns its URL. It discovers the workers, so it can start first. */
export async function startWall(
  { supervisor, places, controlAddress, consoleUrl, consoleToken }: DemoServer,
  agents: number,
): Promise<string> {
  const nodes = places.map(({ http }) => http).join(',')
  const sources = nodes === '' ? ['--console', new URL(consoleUrl).host] : ['--nodes', nodes]
  const line = await supervisor.launch({
    name: 'wall',
    kind: 'wall',
    script: agoraScript('wall'),
    args: [...sources, '--control', controlAddress, '--agents', String(agents)],
    env: { ALTHING_CONSOLE_TOKEN: consoleToken },
  })
  return (JSON.parse(line) as { url: string }).url
}

import { AlthingError } from '../../core/contracts/errors.ts'
import { agoraScript } from './agora-processes.ts'
import type { DemoServer } from './demo-server.ts'

/** Starts Agora's wall, and resolves with its address. It finds the workers and gateways by itself, so it can start first. */
export function startWall(
  { supervisor, places, controlAddress, consoleUrl, consoleToken }: DemoServer,
  agents: number,
): Promise<string> {
  return new Promise((resolve, reject) => {
    const nodes = places.map(({ http }) => http).join(',')
    const sources = nodes === '' ? ['--console', new URL(consoleUrl).host] : ['--nodes', nodes]
    supervisor.add({
      name: 'wall',
      kind: 'wall',
      script: agoraScript('wall'),
      args: [...sources, '--control', controlAddress, '--agents', String(agents)],
      env: { ALTHING_CONSOLE_TOKEN: consoleToken },
      onLine: (line) => resolve((JSON.parse(line) as { url: string }).url),
    })
    void supervisor
      .exited('wall')
      .then(() =>
        reject(
          new AlthingError(
            'unavailable',
            `the demo's wall process has stopped; see ${supervisor.logFile('wall')}`,
          ),
        ),
      )
  })
}

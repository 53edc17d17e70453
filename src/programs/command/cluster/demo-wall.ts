import { agoraScript } from './agora-processes.ts'
import type { DemoServer } from './demo-server.ts'

/** Starts Agora's wall, and resolves with its address. It finds the workers and gateways by itself, so it can start first. */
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

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

/** What `run_oasis.py` prints. */
export interface OasisResult {
  readonly version: string
  readonly agents: number
  /** Activations whose post is in the database. */
  readonly turns: number
  readonly seconds: number
  readonly cpuSeconds: number
  readonly peakBytes: number
}

/** Each takes tens of milliseconds to create, and all stay in memory. */
export const oasisAgents = 500

/** `python` must have `camel-oasis`. OASIS writes its logs and its database to `folder`. */
export async function runOasis(
  python: string,
  {
    providerUrl,
    seconds,
    folder,
  }: { readonly providerUrl: string; readonly seconds: number; readonly folder: string },
): Promise<OasisResult> {
  const script = fileURLToPath(new URL('./run_oasis.py', import.meta.url))
  const { stdout } = await promisify(execFile)(
    python,
    [script, providerUrl, `${oasisAgents}`, `${seconds}`],
    {
      cwd: folder,
      env: { ...process.env, HF_HUB_OFFLINE: '1', NO_PROXY: '127.0.0.1' },
      maxBuffer: 2 ** 28,
    },
  )
  return JSON.parse(stdout.trimEnd().split('\n').at(-1) as string) as OasisResult
}

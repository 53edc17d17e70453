import { Readable } from 'node:stream'
import { vi } from 'vitest'
import { createProgram } from './program.ts'
import { reportFailure } from '../../cli/report.ts'

export interface CommandRun {
  readonly code: number
  readonly out: string
  /** Without the lines that tell of progress, which a busy machine adds. */
  readonly err: string
}

class Exit extends Error {
  readonly code: number

  constructor(code: number) {
    super(`exit ${code}`)
    this.code = code
  }
}

/** The command as `main.ts` runs it, in this process. */
export async function runCommand(
  args: readonly string[],
  stdin: string | Uint8Array | Readable = '',
): Promise<CommandRun> {
  let [out, err] = ['', '']
  const spies = [
    vi.spyOn(process.stdout, 'write').mockImplementation(writer((text) => (out += text))),
    vi
      .spyOn(process.stderr, 'write')
      .mockImplementation(writer((text) => (err += text.endsWith(' ...\n') ? '' : text))),
    vi
      .spyOn(process, 'stdin', 'get')
      .mockReturnValue(
        (stdin instanceof Readable ? stdin : Readable.from([Buffer.from(stdin)])) as typeof process.stdin,
      ),
    vi.spyOn(process, 'exit').mockImplementation((code) => {
      throw new Exit(Number(code))
    }),
  ]
  try {
    const program = await createProgram({ called: args[0] })
    await program.parseAsync(['node', 'althing', ...args])
    return { code: Number(process.exitCode ?? 0), out, err }
  } catch (error) {
    const code = error instanceof Exit ? error.code : reportFailure(error, false)
    return { code, out, err }
  } finally {
    process.exitCode = undefined
    for (const spy of spies) spy.mockRestore()
  }
}

function writer(take: (text: string) => void): typeof process.stdout.write {
  return ((chunk: string | Uint8Array, ...rest: readonly unknown[]) => {
    take(typeof chunk === 'string' ? chunk : Buffer.from(chunk).toString('utf8'))
    const done = rest.at(-1)
    if (typeof done === 'function') done()
    return true
  }) as typeof process.stdout.write
}

// The command behind `npm run site`.
import path from 'node:path'
import { Command, InvalidArgumentError } from 'commander'
import { preview } from 'vite'
import { buildSite } from './build.ts'

function portOf(text: string): number {
  if (/^\d+$/.test(text) && Number(text) <= 65_535) return Number(text)
  throw new InvalidArgumentError('A port is a whole number from 0 to 65535.')
}

/** Answers with the exit code. */
export async function main(args: readonly string[]): Promise<number> {
  const { serve, port } = new Command('npm run site --')
    .description('Builds the documentation site into dist/site.')
    .option('--serve', 'then serve it to this machine, until Ctrl-C')
    .option('--port <port>', 'the port to serve it on; 0 takes a free one', portOf, 7490)
    .parse(args, { from: 'user' })
    .opts<{ serve?: true; port: number }>()
  const root = path.dirname(import.meta.dirname)
  const outDir = path.join(root, 'dist', 'site')
  console.log('Building the site…')
  const problems = await buildSite(root, outDir)
  for (const problem of problems) console.error(problem)
  if (problems.length > 0) return 1
  console.log(`Wrote ${outDir}`)
  if (serve === undefined) return 0
  try {
    // VitePress's own server would listen on every interface.
    const server = await preview({
      configFile: false,
      appType: 'mpa',
      build: { outDir },
      preview: { host: '127.0.0.1', port, strictPort: true },
    })
    console.log(`Serving ${server.resolvedUrls?.local[0]}`)
    return 0
  } catch (error) {
    console.error(`Cannot serve on port ${port}. Choose another with --port. ${(error as Error).message}`)
    return 1
  }
}

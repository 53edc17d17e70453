// The command behind `npm run site`.
import path from 'node:path'
import { Command, InvalidArgumentError } from 'commander'
import { buildSite } from './build.ts'
import { serveSite } from './serve.ts'

function portOf(text: string): number {
  if (/^\d+$/.test(text) && Number(text) <= 65_535) return Number(text)
  throw new InvalidArgumentError('A port is a whole number from 0 to 65535.')
}

/** Answers with the exit code. */
export async function main(root: string, args: readonly string[]): Promise<number> {
  const { serve, port } = new Command('npm run site --')
    .description('Builds the documentation site into dist/site.')
    .option('--serve', 'then serve it to this machine, until Ctrl-C')
    .option('--port <port>', 'the port to serve it on; 0 takes a free one', portOf, 7490)
    .parse(args, { from: 'user' })
    .opts<{ serve?: true; port: number }>()
  const folder = path.join(root, 'dist', 'site')
  console.log('Building the site…')
  const { pages, examples, problems } = await buildSite(root, folder)
  for (const problem of problems) console.error(problem)
  console.log(`Wrote ${pages} pages with ${examples} examples. Open ${path.join(folder, 'index.html')}`)
  if (serve === undefined) return problems.length === 0 ? 0 : 1
  try {
    console.log(`Serving ${(await serveSite(folder, port)).url}`)
    return 0
  } catch (error) {
    console.error(`Cannot serve on port ${port}. Choose another with --port. ${(error as Error).message}`)
    return 1
  }
}

// Next.js and @vercel/nft copy only the files that they see a package use. They cannot follow how we find the console's
// pages or start a thread. So each chunk that does so names those files in a function that never runs.

/** By module, the paths below `dist` that it reads or starts. */
const used = {
  'src/programs/http/console-files.ts': 'console',
  'src/world/threads.ts': 'src/world/thread-main.js',
  'src/blocks/compute/adapters/executor.ts': 'src/blocks/compute/adapters/executor-main.js',
  'src/interop/bullmq/sandbox/sandbox-pool.ts': 'src/interop/bullmq/sandbox/sandbox-main.js',
}

const usedBy = (module) =>
  used[module] ?? (module.endsWith('/renewal-thread.ts') ? module.replace(/ts$/, 'js') : [])

/** Code to append to the chunk of `modules`. A tracer may copy a file without reading it, so this names its chunk too. */
export function tracerHints(modules, chunks) {
  const paths = modules.flatMap(usedBy)
  const loaded = chunks.filter(({ name }) => paths.includes(`${name}.js`)).map(({ fileName }) => fileName)
  const hints = [...paths, ...loaded].map((path) => `path.join(__dirname, "../${path}")`)
  if (modules.includes('src/core/schemas/json-schema.ts'))
    hints.push('require.resolve("@cfworker/json-schema")')
  if (hints.length === 0) return ''
  // Without `try`, esbuild warns about `require.resolve`.
  return `\nfunction __tracedFiles() { const path = require("node:path"); try { return [${hints.join(', ')}]; } catch {} }\n`
}

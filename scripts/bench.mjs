// `npm run bench -- <area> [options]`: builds when needed, finds or installs the peers, then measures. See `bench/` and `npm run bench -- --help`.
import { provideNativeErasure } from './native-erasure.mjs'
import { prepareOrExit } from './prepare.mjs'
import { show } from './run.mjs'
import { flink, proxies, programs, provide } from './servers.mjs'

const forBenchmarks = ['etcd', 'postgres', 'redis-server', 'h2load', 'nats-server']
const isOfFiles = process.argv.includes('files')
if (isOfFiles) forBenchmarks.push('weed')
if (process.argv.includes('front-doors')) forBenchmarks.push('zkServer.sh')
const isNexmark = process.argv.includes('nexmark')
if (isNexmark) forBenchmarks.push('mvn', 'javac')

await prepareOrExit()
const missing = await provide([
  ...programs.filter(({ command }) => forBenchmarks.includes(command)),
  ...proxies,
  ...(isNexmark ? [flink] : []),
])
if (isOfFiles || process.argv.includes('erasure')) await provideNativeErasure()
const code = await show(process.execPath, ['dist/bench/main.js', ...process.argv.slice(2)])
for (const each of missing) process.stderr.write(`Not tested: ${each.for}: ${each.command} is not on PATH\n`)
process.exit(code)

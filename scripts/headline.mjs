// `npm run headline -- <name>`: builds when needed, then measures what a block is known for, beside its rivals. See `bench/headline/`.
import { prepareOrExit } from './prepare.mjs'
import { show } from './run.mjs'
import { programs, provide, proxies } from './servers.mjs'

const rivals = {
  store: ['etcd', 'h2load'],
  partition: ['etcd'],
  traffic: ['nginx', 'haproxy'],
  cache: ['redis-server'],
  actors: ['redis-server'],
}

function rivalsOf(args) {
  if (args.includes('--help') || args.includes('--pages')) return []
  if (args.includes('--overhead')) return ['wrk']
  const name = args.find((each) => each !== '--write' && each !== '--json')
  return name === undefined || name.startsWith('-') ? Object.values(rivals).flat() : (rivals[name] ?? [])
}

await prepareOrExit()
const wanted = rivalsOf(process.argv.slice(2))
const missing = await provide([...programs, ...proxies].filter(({ command }) => wanted.includes(command)))
for (const { command, debianPackage } of missing)
  process.stderr.write(`${command} is not on PATH (Debian package ${debianPackage})\n`)
process.exit(await show(process.execPath, ['dist/bench/headline/main.js', ...process.argv.slice(2)]))

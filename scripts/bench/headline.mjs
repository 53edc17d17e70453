// `npm run headline -- <name>`: builds when needed, then measures what a block is known for, beside its rivals. See `bench/headline/`.
import { ltsNode, ltsVersion } from '../install/lts-node.mjs'
import { prepareOrExit } from '../prepare.mjs'
import { show } from '../run.mjs'
import { missingOf, missingText, programs, proxies } from '../install/servers.mjs'

const rivals = {
  queue: ['redis-server', 'postgres'],
  workflows: ['postgres'],
  agents: ['postgres'],
  'shared-cache': ['redis-server'],
  gateway: ['wrk', 'nginx'],
  store: ['etcd', 'h2load'],
  partition: ['etcd'],
  traffic: ['nginx', 'haproxy'],
  cache: ['redis-server'],
  actors: ['redis-server'],
}

function namesOf(args) {
  if (args.includes('--help') || args.includes('--pages')) return []
  const name = args.find((each) => each !== '--write' && each !== '--json')
  return name === undefined || name.startsWith('-') ? Object.keys(rivals) : [name]
}

/** All headlines share one Node.js, whichever runs npm. Some rivals need 22 or later. */
async function measuringNode() {
  const node =
    process.env.ALTHING_BENCH_NODE ||
    (process.versions.node === ltsVersion ? process.execPath : await ltsNode())
  if (node !== undefined) return node
  process.stderr.write(
    `Could not install Node.js ${ltsVersion} from npm. Set ALTHING_BENCH_NODE to the path of a Node.js to measure on.\n`,
  )
  return process.exit(1)
}

await prepareOrExit()
const names = namesOf(process.argv.slice(2))
const wanted = process.argv.includes('--overhead') ? ['wrk'] : names.flatMap((name) => rivals[name] ?? [])
const missing = missingOf([...programs, ...proxies].filter(({ command }) => wanted.includes(command)))
if (missing.length > 0) process.stderr.write(`${missingText(missing)}\n`)
const node = names.length === 0 ? process.execPath : await measuringNode()
process.exit(await show(node, ['dist/bench/headline/main.js', ...process.argv.slice(2)]))

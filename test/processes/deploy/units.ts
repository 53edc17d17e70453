import { readFileSync } from 'node:fs'
import { type Deployment, inDeploy, present, type Program, readPage } from './deployment.ts'

type Variables = Readonly<Record<string, string>>

/** The `NAME=VALUE` lines of a unit or of an environment file. The last one counts. */
function settingsOf(file: string): Variables {
  const text = readFileSync(inDeploy('systemd', file), 'utf8').replaceAll('\\\n', ' ')
  return variablesIn(text.split('\n').filter((line) => /^\w+=/.test(line)))
}

function variablesIn(entries: readonly string[]): Variables {
  const pairs = entries.map((entry) => /^(\w+)="?(.*?)"?$/.exec(entry) ?? [])
  return Object.fromEntries(pairs.map(([, name = '', value = '']) => [name, value]))
}

/** As systemd reads a command: `${NAME}` stays within its word, and `$NAME` becomes any number of words. */
function wordsOf(line: string, env: Variables): readonly string[] {
  return [...line.matchAll(/'([^']*)'|\S+/g)].flatMap(([word, quoted]) => {
    if (/^\$\w+$/.test(word)) return env[word.slice(1)]?.match(/\S+/g) ?? []
    return (quoted ?? word)
      .replaceAll(/\$\{(\w+)\}/g, (_, name: string) => present(env[name], name))
      .replaceAll(/([$%])\1/g, '$1')
  })
}

/** All machines share one `/etc/althing`, so a join token is seen by nodes that it is not meant for. */
function programOf(unit: string, address: string, more: Variables = {}): Program {
  const { ExecStart, Environment, StateDirectory } = settingsOf(unit)
  const host = address.replace(':7400', '')
  const env = {
    ...variablesIn(Environment?.split(' ') ?? []),
    ...settingsOf('node.env'),
    ADDRESS: address,
    ...more,
  }
  const volumes = { '/etc/althing': 'etc', [`/var/lib/${StateDirectory}`]: `${StateDirectory}-${host}` }
  return { host, argv: wordsOf(present(ExecStart, 'ExecStart'), env), env, volumes }
}

export function unitsDeployment(): Deployment {
  const { KillSignal, TimeoutStopSec } = settingsOf('althing.service')
  const addresses = present(settingsOf('node.env')['MEMBERS']?.match(/[\d.]+:7400/g), 'MEMBERS')
  const [first] = addresses
  const argv = ['althing', 'access', 'secret', '/etc/althing/cluster.secret']
  return {
    nodes: addresses.map((address) => ({
      ...programOf('althing.service', address),
      stopSignal: KillSignal as NodeJS.Signals,
      graceMs: Number(TimeoutStopSec) * 1_000,
      readiness: { argv: programOf('althing-ready.service', address).argv },
    })),
    setup: { ...programOf('althing.service', first), argv },
    backup: (token) => programOf('althing-backup.service', first, { ALTHING_TOKEN: token, BACKUP_KEEP: '2' }),
    joinFile: '/etc/althing/join.token',
    page: readPage('systemd.md'),
  }
}

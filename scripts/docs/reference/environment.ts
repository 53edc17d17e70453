// The reference of environment variables. The sources say which exist; this file says what they mean.
import { inlineCode, paragraphs, table } from './markup.ts'

/** A name with `{A,B}` is put together at run time from the part before the braces. */
const sections: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  Stores: {
    ALTHING_URL: 'The store that commands use without `--url`.',
    ALTHING_ACCEPT: 'The default of `accept` and `--accept`, such as `durable,fencing`.',
    ALTHING_CONSOLE_TOKEN:
      'The token for `althing console`, and for the HTTP API of a node without access control. Default: a generated one.',
    ALTHING_LOG_URL: 'A separate server for `althing topics`, such as `kafka://HOST:PORT`.',
    ALTHING_BLOBS_URL:
      'Where `althing fs` and `althing s3` keep file contents, such as `s3://BUCKET/PREFIX`. Default: with the store.',
  },
  Credentials: {
    ALTHING_TOKEN: 'A token from `althing access token create`.',
    ALTHING_USER: 'A user name, instead of a token.',
    ALTHING_PASSWORD: "That user's password.",
    ALTHING_SECRET: 'The client secret from `althing access client-secret`.',
    ALTHING_SECRET_FILE: 'A file with that secret. `ALTHING_SECRET` takes precedence.',
    ALTHING_TLS_CA: 'The PEM file of the certificate authority. It is ignored if a secret is set.',
    ALTHING_TLS_CERT: "The PEM file of the client's certificate. It needs `ALTHING_TLS_CA`.",
    ALTHING_TLS_KEY: 'The PEM file of its private key.',
    ALTHING_TLS_SERVER_NAME: "The name to expect in the server's certificate.",
    ALTHING_ENCRYPTION_KEYS:
      'Keys that encrypt stored values, as `ID:BASE64` separated by commas or newlines. The first encrypts.',
    ALTHING_ENCRYPTION_KEYS_FILE: 'A file with those keys.',
    ALTHING_CONFIG_KEYS:
      'Master keys for configuration secrets, one `ID:BASE64` per line. The first encrypts.',
    ALTHING_CONFIG_KEYS_FILE: 'A file with those keys.',
    ALTHING_HOMES: 'The stores over which actors are spread, as `NAME=URL` separated by whitespace.',
    ALTHING_HOMES_FILE: 'A file with such entries. It is read again when a new home is added.',
    ALTHING_ZOOKEEPER_DIGEST: '`USER:PASSWORD` for the ZooKeeper that `althing migrate` reads.',
    'ALTHING_ZOOKEEPER_TLS{_CA,_CERT,_KEY,_SERVER_NAME}':
      'The PEM files and server name for TLS to that ZooKeeper.',
  },
  Telemetry: {
    ALTHING_OTLP:
      'An OTLP/HTTP endpoint, such as `http://localhost:4318`. It takes precedence over the endpoints below.',
    OTEL_EXPORTER_OTLP_ENDPOINT: 'The OTLP/HTTP endpoint for all signals.',
    OTEL_EXPORTER_OTLP_HEADERS: 'Request headers, as `name=value,name=value`.',
    OTEL_EXPORTER_OTLP_COMPRESSION: '`gzip` compresses requests.',
    'OTEL_EXPORTER_OTLP_{TRACES,LOGS,METRICS}_{ENDPOINT,HEADERS,COMPRESSION}':
      'The same settings for one signal. Such an endpoint includes its path.',
    OTEL_SERVICE_NAME: "The application's name in traces. Default: the name of its main file.",
  },
  Simulation: {
    ALTHING_SEED: 'Replays one seed of `simulate`, as its failure report prints it.',
    ALTHING_SEEDS: 'The number of seeds to run. It overrides the `seeds` option.',
  },
  'Set for child processes': {
    ALTHING_LOCK_NAME: 'The lock that `althing lock` holds.',
    ALTHING_LOCK_TOKEN: 'Its fencing token.',
    ALTHING_TASK: 'The ID of the compute task that runs the command.',
    ALTHING_TASK_TOKEN: 'Its fencing token.',
    ALTHING_CONTROL: 'Internal: the address of the supervisor of a local cluster.',
    ALTHING_EXECUTOR: 'Internal: the settings of a process that runs compute tasks.',
  },
  System: {
    NEXT_RUNTIME: 'Set by Next.js. A mounted console then lets Next.js compress its responses.',
    NODE_OPTIONS: 'Althing respects a heap limit that is set here.',
    PATH: 'Where to find commands. Script health checks inherit only this variable.',
    PORT: '`althing workflows check` sets it to 0, so that the application which it loads takes a free port.',
    SystemRoot: 'On Windows, where to find `taskkill`, which ends child processes.',
  },
}

/** They look like variables, but are codes of process warnings. */
const warningCodes = [
  'ALTHING_AMBIGUOUS_CACHE_KEY',
  'ALTHING_LOST_ENTRIES',
  'ALTHING_LOGGER',
  'ALTHING_NO_EFFECT',
  'ALTHING_SERVERLESS',
  'ALTHING_UNKNOWN_OPTION',
  'ALTHING_UNROUTABLE_ADDRESS',
]
/** Accepted without effect, so the manual does not teach it. */
const retired = 'ALTHING_COMPATIBILITY'
const variable = /\b(?:ALTHING|OTEL)_[A-Z][A-Z\d_]*|(?<=process\.env(?:\.|\['))\w+/g

/** Throws if `code` has a variable that is not described here, or lacks one that is. */
export function environmentReference(code: string): string {
  const used = [...new Set(code.match(variable))].filter(
    (name) => name !== retired && !warningCodes.includes(name),
  )
  const described = Object.values(sections).flatMap((rows) =>
    Object.keys(rows).map((name) => name.replace(/\{.*/, '')),
  )
  const problems = [
    ...used.filter((name) => !described.includes(name)).map((name) => `describe ${name}`),
    ...described.filter((name) => !used.includes(name)).map((name) => `remove ${name}`),
  ]
  if (problems.length > 0) throw new Error(`scripts/docs/reference/environment.ts: ${problems.join(', ')}`)
  return paragraphs(
    Object.entries(sections).flatMap(([title, rows]) => [
      `## ${title}`,
      table(
        ['Variable', 'Meaning'],
        Object.entries(rows).map(([name, text]) => [inlineCode(name), text]),
      ),
    ]),
  )
}

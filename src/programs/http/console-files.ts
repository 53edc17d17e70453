import { getMimeType } from 'hono/utils/mime'
import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { extname, posix, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'

/** Where the build puts the console: beside the compiled sources, and below `dist` for sources that run uncompiled. */
const builtConsole = fileURLToPath(
  new URL(import.meta.url.endsWith('.ts') ? '../../../dist/console/' : '../../../console/', import.meta.url),
)

/** The page talks to its own node and loads nothing from anywhere else. Charts set the size of their boxes by style. */
export const contentSecurityPolicy =
  "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; font-src 'self'; " +
  "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

const notBuilt = `The console is not built. In a checkout: npm run build
In a bundled application: mark the package althing as external.
The API is here all the same: /docs lists it.
`

/** Requests for a mount point without its trailing slash, with the last segment of their URL. */
export const bareMounts = new WeakMap<Request, string>()

export type ConsoleMode = 'standalone' | 'mounted'

/** Serves the files of the console, and its page for every other path. */
export class ConsoleFiles {
  readonly #folder: string
  readonly #mode: ConsoleMode | undefined

  /** `mode` is absent on a node. */
  constructor(folder = builtConsole, mode?: ConsoleMode) {
    this.#mode = mode
    this.#folder = folder.endsWith(sep) ? folder : folder + sep
  }

  async serve(path: string, request: Request): Promise<Response> {
    const name = fileName(path)
    const file = name === undefined || name === 'index.html' ? undefined : await this.#read(name)
    if (file !== undefined && name !== undefined) return fileReply(name, file, request)
    // A missing script or picture must not turn into a page.
    const isPage = name === 'index.html' || extname(name ?? '') === ''
    if (name === undefined || !isPage) return textReply(404, `There is no ${path} here.\n`)
    const page = await this.#read('index.html')
    return page === undefined
      ? textReply(404, notBuilt)
      : fileReply('index.html', this.#placed(page, path, bareMounts.get(request)), request)
  }

  /** The page's links are relative to the console's root, wherever that is mounted. */
  #placed(page: Buffer, path: string, mount: string | undefined): Buffer {
    const here = mount === undefined ? './' : `./${mount.replaceAll(/["$&]/g, encodeURIComponent)}/`
    const root = '../'.repeat(Math.max(0, path.split('/').length - 2)) || here
    const mode = this.#mode === undefined ? '' : ` data-mode="${this.#mode}"`
    return Buffer.from(page.toString().replaceAll('="./', `="${root}`).replace('<html', `<html${mode}`))
  }

  async #read(name: string): Promise<Buffer | undefined> {
    try {
      return await readFile(this.#folder + name)
    } catch {
      return undefined
    }
  }
}

/** The file within the folder; undefined for a path that leads out of it or is not text. */
function fileName(path: string): string | undefined {
  let decoded: string
  try {
    decoded = decodeURIComponent(path)
  } catch {
    return undefined
  }
  if (decoded.includes('\0') || decoded.includes('\\')) return undefined
  const name = posix.normalize(decoded).replace(/^\/+/, '')
  // On Windows a backslash separates too.
  if (name.split(/[/\\]/).some((part) => part.startsWith('.'))) return undefined
  return name === '' || name.endsWith('/') ? `${name}index.html` : name
}

/** Files under `assets` carry a hash of their content in their name, and so never change. */
async function fileReply(name: string, file: Buffer, request: Request): Promise<Response> {
  const isPacked =
    /\.(js|css)$/.test(name) &&
    /\bgzip\b(?!\s*;\s*q=0(\.0*)?\s*(,|$))/i.test(request.headers.get('accept-encoding') ?? '')
  const tag = `"${createHash('sha256').update(file).digest('base64url').slice(0, 22)}${isPacked ? '-gzip' : ''}"`
  const headers = {
    'Content-Type': getMimeType(name) ?? 'application/octet-stream',
    'Cache-Control': name.startsWith('assets/') ? 'public, max-age=31536000, immutable' : 'no-cache',
    'Content-Security-Policy': contentSecurityPolicy,
    'Referrer-Policy': 'no-referrer',
    ETag: tag,
    Vary: 'Accept-Encoding',
  }
  if (request.headers.get('if-none-match') === tag) return new Response(null, { status: 304, headers })
  if (!isPacked) return new Response(new Uint8Array(file), { headers })
  return new Response(new Uint8Array(await promisify(gzip)(file)), {
    headers: { ...headers, 'Content-Encoding': 'gzip' },
  })
}

function textReply(status: number, text: string): Response {
  return new Response(text, {
    status,
    headers: { 'Content-Type': 'text/plain; charset=utf-8', 'Cache-Control': 'no-store' },
  })
}

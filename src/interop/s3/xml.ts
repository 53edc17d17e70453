// Writes the XML of S3's replies, and reads that of its requests.
import { parseXml, XmlDocumentType, XmlElement } from '@rgrove/parse-xml'
import { readStart } from '../../core/base/read-start.ts'
import { S3Error } from './s3-error.ts'

/** Elements by name. A list repeats its element, and `undefined` leaves it out. */
export interface Xml {
  readonly [name: string]: XmlValue | readonly XmlValue[]
}
type XmlValue = string | number | boolean | undefined | Xml

/** An element that was read. */
export interface Element {
  all(name: string): Element[]
  text(name: string): string | undefined
  /** The names of its child elements. */
  readonly names: readonly string[]
}

/** Enough for 10,000 parts with their checksums, and for 1,000 keys. */
const maxBytes = 4 * 1024 * 1024

export function xmlText(root: string, content: Xml | string): string {
  const namespace = root === 'Error' ? '' : ' xmlns="http://s3.amazonaws.com/doc/2006-03-01/"'
  return `<?xml version="1.0" encoding="UTF-8"?>\n<${root}${namespace}>${inner(content)}</${root}>`
}

/** Parses a request body with this root element. Returns `undefined` for an empty body. */
export async function readXml(body: AsyncIterable<Uint8Array>, root: string): Promise<Element | undefined> {
  const bytes = await readStart(body, maxBytes + 1)
  if (bytes.length > maxBytes)
    throw new S3Error('MaxMessageLengthExceeded', `the XML has more than ${maxBytes} bytes`)
  if (bytes.length === 0) return undefined
  const document = parsed(bytes)
  if (document.children.some((node) => node instanceof XmlDocumentType)) throw malformedXml('may have no DTD')
  if (document.root?.name !== root) throw malformedXml(`must be a ${root}`)
  return elementOf(document.root)
}

export function malformedXml(problem: string): S3Error {
  return new S3Error('MalformedXML', `the XML of the request ${problem}`)
}

function parsed(bytes: Uint8Array): ReturnType<typeof parseXml> {
  try {
    return parseXml(new TextDecoder('utf-8', { fatal: true }).decode(bytes), { preserveDocumentType: true })
  } catch {
    throw malformedXml('is not well-formed UTF-8')
  }
}

function elementOf(element: XmlElement): Element {
  const children = element.children.filter((node) => node instanceof XmlElement)
  return {
    names: children.map(({ name }) => name),
    all: (name) => children.filter((child) => child.name === name).map(elementOf),
    text(name) {
      const child = children.find((each) => each.name === name)
      if (child?.children.some((node) => node instanceof XmlElement) === true)
        throw malformedXml(`has child elements where text is expected, in ${name}`)
      return child?.text
    },
  }
}

function inner(content: Exclude<XmlValue, undefined>): string {
  if (typeof content !== 'object') return String(content).replace(/[&<>"\p{Cc}\ufffe\uffff]/gu, escaped)
  return Object.entries(content)
    .flatMap(([name, values]) =>
      [values].flat().map((value) => (value === undefined ? '' : `<${name}>${inner(value)}</${name}>`)),
    )
    .join('')
}

const entities: Readonly<Record<string, string>> = { '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;' }

function escaped(sign: string): string {
  return entities[sign] ?? `&#${sign.charCodeAt(0)};`
}

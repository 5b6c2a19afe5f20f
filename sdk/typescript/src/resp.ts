// The part of the Redis protocol (RESP2) that a client needs.

/** The name of a command and its arguments. */
export type Command = readonly (string | number)[];

/** A status and a bulk string are both strings. */
export type Reply = string | number | null | ErrorReply | Reply[];

const TRANSIENT_CODES = new Set(["CLUSTERDOWN", "UNCERTAIN", "SHUTDOWN", "SUPERSEDED"]);

/** An error that the server has sent. It is a value, because most are handled without throwing. */
export class ErrorReply {
  /** The first word. The rest of the text is for people. */
  readonly code: string;

  constructor(readonly text: string) {
    this.code = text.replace(/ .*/s, "");
  }

  /** Whether the same command can succeed later. */
  get transient(): boolean {
    return TRANSIENT_CODES.has(this.code);
  }
}

/** Returns a command as an array of bulk strings. */
export function encode(command: Command): string {
  let encoded = `*${command.length}\r\n`;
  for (const argument of command) {
    const text = String(argument);
    encoded += `$${Buffer.byteLength(text)}\r\n${text}\r\n`;
  }
  return encoded;
}

/** The values of a reply, by name. */
export type Fields = ReadonlyMap<string, Reply>;

/** Returns the fields of a reply in which names and values alternate. */
export function toFields(reply: Reply): Fields {
  const list = reply as Reply[];
  const fields = new Map<string, Reply>();
  for (let i = 0; i < list.length; i += 2) fields.set(list[i] as string, list[i + 1] as Reply);
  return fields;
}

const STATUS = "+".charCodeAt(0);
const ERROR = "-".charCodeAt(0);
const INTEGER = ":".charCodeAt(0);
const BULK = "$".charCodeAt(0);
const ARRAY = "*".charCodeAt(0);
const LINE_FEED = "\n".charCodeAt(0);
const MINUS = "-".charCodeAt(0);
const ZERO = "0".charCodeAt(0);
const CRLF_LENGTH = 2;

/** Reads the digits in place. A string for each number and length would slow down every acquire. */
function parseInteger(buffer: Buffer, start: number, end: number): number {
  const negative = buffer[start] === MINUS;
  let number = 0;
  for (let i = negative ? start + 1 : start; i < end; i++) {
    const digit = (buffer[i] as number) - ZERO;
    if (digit < 0 || digit > 9) throw new SyntaxError("invalid integer");
    number = number * 10 + digit;
  }
  return negative ? -number : number;
}

/** Splits a stream of bytes into replies. */
export class Decoder {
  #buffer: Buffer = Buffer.alloc(0);
  /** Between calls, this is the start of the first reply that has not been returned. */
  #offset = 0;

  /** Appends bytes from the socket. */
  push(chunk: Buffer): void {
    const rest = this.#buffer.subarray(this.#offset);
    this.#buffer = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
    this.#offset = 0;
  }

  /** Returns the next reply, or undefined if it is incomplete. Throws if the bytes are not RESP. */
  next(): Reply | undefined {
    const start = this.#offset;
    const reply = this.#readReply();
    // Starting over is cheap, because the server limits a reply to 1,000 rows.
    if (reply === undefined) this.#offset = start;
    return reply;
  }

  #readReply(): Reply | undefined {
    const type = this.#buffer[this.#offset];
    if (type === undefined) return undefined;
    if (type !== STATUS && type !== ERROR && type !== INTEGER && type !== BULK && type !== ARRAY) {
      throw new SyntaxError("unknown type of reply");
    }

    const start = this.#offset + 1;
    const end = this.#skipLine();
    if (end === undefined) return undefined;
    if (type === STATUS) return this.#buffer.toString("utf8", start, end);
    if (type === ERROR) return new ErrorReply(this.#buffer.toString("utf8", start, end));

    const number = parseInteger(this.#buffer, start, end);
    if (type === INTEGER) return number;
    if (number < 0) return null;
    return type === BULK ? this.#readBulk(number) : this.#readArray(number);
  }

  /** Moves to the next line, and returns where the text of this one ends. On short lines, `indexOf` is slower. */
  #skipLine(): number | undefined {
    for (let i = this.#offset; i < this.#buffer.length; i++) {
      if (this.#buffer[i] === LINE_FEED) {
        this.#offset = i + 1;
        return i - 1;
      }
    }
    return undefined;
  }

  #readBulk(length: number): string | undefined {
    const end = this.#offset + length;
    if (end + CRLF_LENGTH > this.#buffer.length) return undefined;

    const text = this.#buffer.toString("utf8", this.#offset, end);
    this.#offset = end + CRLF_LENGTH;
    return text;
  }

  #readArray(length: number): Reply[] | undefined {
    const elements: Reply[] = [];
    while (elements.length < length) {
      const element = this.#readReply();
      if (element === undefined) return undefined;
      elements.push(element);
    }
    return elements;
  }
}

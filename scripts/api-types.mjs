// Reads the OpenAPI description on standard input and prints its schemas as TypeScript declarations.
import { json } from "node:stream/consumers";

/**
 * @typedef {{type?: string, nullable?: boolean, $ref?: string, allOf?: Schema[], items?: Schema,
 *   additionalProperties?: Schema, properties?: Record<string, Schema>}} Schema
 */

/** @param {Schema} schema @returns {string} */
function typeOf({ nullable, ...schema }) {
  if (nullable) return `${typeOf(schema)} | null`;
  if (schema.allOf) return typeOf(schema.allOf[0]);
  if (schema.$ref) return schema.$ref.replace("#/components/schemas/", "");
  if (schema.items) return `(${typeOf(schema.items)})[]`;
  if (schema.additionalProperties) return `{ [key: string]: ${typeOf(schema.additionalProperties)} }`;
  if (schema.properties) return `{ ${Object.entries(schema.properties).map(([name, member]) => `${name}: ${typeOf(member)}`).join("; ")} }`;
  return schema.type === "integer" ? "number" : (schema.type ?? "unknown");
}

/** @type {[string, Schema][]} */
const schemas = Object.entries((await json(process.stdin)).components.schemas);
console.log(`declare namespace Api {
${schemas.map(([name, schema]) => `  interface ${name} ${typeOf(schema)}`).join("\n")}
  interface Documents { ${schemas.map(([name]) => `${name}: ${name}`).join("; ")} }
}`);

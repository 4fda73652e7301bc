// Writes src/api/schemas.ts from the server's OpenAPI document. Every build and check runs this first.
// json-schema-to-typescript is used because openapi-typescript needs the compiler API of TypeScript 5.
import { readFileSync, writeFileSync } from "node:fs";
import { compile } from "json-schema-to-typescript";

const source = new URL("../docs/reference/openapi.json", import.meta.url);
const target = new URL("src/api/schemas.ts", import.meta.url);

/**
 * Adapts one node of the document. The server omits absent fields, and only accepts `null` for them.
 * @param {string} key
 * @param {any} node
 */
function adapt(key, node) {
  if (key === "$ref") return node.replace("#/components/schemas/", "#/$defs/");
  // A description beside a reference would make a copy of the type.
  if (node?.$ref) return { $ref: node.$ref };
  if (node?.propertyNames?.enum) {
    const fields = node.propertyNames.enum.map((name) => [name, node.additionalProperties]);
    return { type: "object", description: node.description, properties: Object.fromEntries(fields) };
  }
  for (const field of Object.values(node?.properties ?? {})) {
    if (Array.isArray(field.type)) field.type = field.type.find((type) => type !== "null");
    if (field.oneOf) field.oneOf = field.oneOf.filter((option) => option.type !== "null");
    if (field.type === "object" && !field.properties) field.additionalProperties ??= true;
  }
  return node;
}

const $defs = JSON.parse(readFileSync(source, "utf8"), adapt).components.schemas;
const options = { additionalProperties: false, unreachableDefinitions: true, format: false };
writeFileSync(target, await compile({ type: "object", $defs }, "Schemas", options));

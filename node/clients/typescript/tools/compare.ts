// Prints each change of the declarations that breaks a user of an earlier version, and fails if there is one.
// Assignability would not do: it accepts a removed option and a narrowed parameter of a method.
//
// Usage: node compare.js EARLIER.d.ts CURRENT.d.ts

import ts from "typescript";

/** The side that creates the values of a type. It is unknown for an exported type alone, and follows from its uses. */
type Maker = "package" | "user" | "unknown";

const OPPOSITE = { package: "user", user: "package", unknown: "unknown" } as const;
const ABSENT = ts.TypeFlags.Undefined | ts.TypeFlags.Null;
const ANYTHING = ts.TypeFlags.Any | ts.TypeFlags.Unknown;

export const OPTIONS: ts.CompilerOptions = {
  strict: true,
  module: ts.ModuleKind.NodeNext,
  lib: ["lib.es2025.d.ts"],
  types: ["node"],
};

/** Compares the exports of two files of the program. */
export function findBreaks(program: ts.Program, earlier: string, current: string): string[] {
  const load = (name: string): ts.Symbol => {
    const file = program.getSourceFile(name);
    const symbol = file && program.getTypeChecker().getSymbolAtLocation(file);
    if (!symbol) throw new Error(`${name} is not a module`);
    return symbol;
  };
  return [...new Set(new Comparison(program).compareModules(load(earlier), load(current), "index"))];
}

class Comparison {
  readonly #checker: ts.TypeChecker;
  readonly #results = new Map<ts.Type, Map<ts.Type, Partial<Record<Maker, string[]>>>>();

  constructor(program: ts.Program) {
    this.#checker = program.getTypeChecker();
  }

  compareModules(old: ts.Symbol, now: ts.Symbol, path: string): string[] {
    const checker = this.#checker;
    const resolve = (symbol: ts.Symbol): ts.Symbol =>
      symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
    const ofTypes = checker.getExportsOfModule(old).flatMap((exported) => {
      const at = `${path}.${exported.name}`;
      const found = checker.tryGetMemberInModuleExports(exported.name, now);
      if (!found) return [`${at}: removed`];
      const [before, after] = [resolve(exported), resolve(found)];
      if (before.flags & ts.SymbolFlags.Module) return this.compareModules(before, after, at);
      if (!(before.flags & ts.SymbolFlags.Type)) return [];
      if (!(after.flags & ts.SymbolFlags.Type)) return [`${at}: no longer a type`];
      return [
        ...compareTypeParameters(before.declarations?.[0], after.declarations?.[0], at),
        ...this.#compare(
          checker.getDeclaredTypeOfSymbol(before),
          checker.getDeclaredTypeOfSymbol(after),
          "unknown",
          at,
        ),
      ];
    });
    return [...ofTypes, ...this.#compare(checker.getTypeOfSymbol(old), checker.getTypeOfSymbol(now), "package", path)];
  }

  #compare(old: ts.Type, now: ts.Type, maker: Maker, path: string): string[] {
    if (old === now || (maker !== "user" && old.flags & (ANYTHING | ts.TypeFlags.Void))) return [];
    if (maker !== "package" && now.flags & ANYTHING) return [];
    const partners = this.#results.get(old) ?? new Map<ts.Type, Partial<Record<Maker, string[]>>>();
    const results = partners.get(now) ?? {};
    this.#results.set(old, partners.set(now, results));
    if (!results[maker]) {
      // Ends the recursion of a type that contains itself.
      results[maker] = [];
      results[maker] = [...new Set(this.#compareOnce(old, now, maker, path))];
    }
    // Equal changes of simple types are unrelated, so each needs its own path.
    const breaks = results[maker];
    if (!variants(old).some(isObject)) partners.delete(now);
    return breaks;
  }

  #compareOnce(old: ts.Type, now: ts.Type, maker: Maker, path: string): string[] {
    if (old.isUnion() || now.isUnion()) return this.#compareUnions(old, now, maker, path);
    const [before, after] = [this.#split(old), this.#split(now)];
    if (before && after && before.form === after.form && before.parts.length === after.parts.length) {
      return before.parts.flatMap((part, index) => this.#compare(part, after.parts[index] ?? part, maker, path));
    }
    if (!before && !after && isObject(old) && isObject(now)) return this.#compareObjects(old, now, maker, path);
    const widened = maker !== "package" && this.#checker.isTypeAssignableTo(old, now);
    const narrowed = maker !== "user" && this.#checker.isTypeAssignableTo(now, old);
    return widened || narrowed ? [] : [`${path}: ${this.#print(old)} is now ${this.#print(now)}`];
  }

  /** Splits a type that is not compared by its members. */
  #split(type: ts.Type): { form: unknown; parts: readonly ts.Type[] } | undefined {
    const checker = this.#checker;
    const { flags } = type;
    if (type.isLiteral()) return { form: type.value, parts: [] };
    if (flags & ts.TypeFlags.Substitution) return { form: "NoInfer", parts: [(type as ts.SubstitutionType).baseType] };
    if (flags & ts.TypeFlags.TypeParameter) {
      return { form: `parameter ${type.symbol.name}`, parts: [type.getConstraint() ?? checker.getUnknownType()] };
    }
    if (flags & ts.TypeFlags.IndexedAccess) {
      const { objectType, indexType } = type as ts.IndexedAccessType;
      return { form: "indexed", parts: [objectType, indexType] };
    }
    if (flags & ts.TypeFlags.Conditional) {
      const { checkType, extendsType, root } = type as ts.ConditionalType;
      const branches = [root.node.trueType, root.node.falseType].map((node) => checker.getTypeFromTypeNode(node));
      return { form: "conditional", parts: [checkType, extendsType, ...branches] };
    }
    if (type.isIntersection() && !isObject(type)) return { form: "intersection", parts: type.types };
    const { target } = type as Partial<ts.TypeReference>;
    if (!target || !((type as ts.ObjectType).objectFlags & ts.ObjectFlags.Reference)) return undefined;
    // Both versions share the generic types of libraries, such as `Promise`. A tuple has no declaration.
    const file = type.getSymbol()?.declarations?.[0]?.getSourceFile().fileName;
    if (file && !file.includes("/node_modules/")) return undefined;
    const parts = checker.getTypeArguments(type as ts.TypeReference).slice(0, target.typeParameters?.length ?? 0);
    return { form: target, parts };
  }

  #compareUnions(old: ts.Type, now: ts.Type, maker: Maker, path: string): string[] {
    const [before, after] = [variants(old), variants(now)];
    const matches = (one: ts.Type, other: ts.Type): boolean => this.#compare(one, other, maker, path).length === 0;
    const lost = before.filter(
      (one) => !(maker !== "user" && one.flags & ABSENT) && !after.some((other) => matches(one, other)),
    );
    const added = after.filter((other) => !before.some((one) => matches(one, other)));
    if (lost[0] && added[0] && lost.length + added.length === 2) return this.#compare(lost[0], added[0], maker, path);
    // A result may get a further case of an enumeration or of a tagged union, but no other kind of value.
    const isCase = (type: ts.Type): boolean =>
      before.filter((one) => (type.isLiteral() ? one.flags === type.flags : isObject(type) && isObject(one))).length >
      1;
    const unexpected = maker === "package" ? added.filter((type) => !isCase(type)) : [];
    return [
      ...lost.map((type) => `${path}: ${this.#print(type)} is removed or changed`),
      ...unexpected.map((type) => `${path}: can now be ${this.#print(type)}`),
    ];
  }

  #compareObjects(old: ts.Type, now: ts.Type, maker: Maker, path: string): string[] {
    const checker = this.#checker;
    const [before, after] = [members(old), members(now)];
    const breaks = [...before].flatMap(([name, member]) => {
      const found = after.get(name);
      if (!found) return [`${path}.${name}: removed`];
      return this.#compare(checker.getTypeOfSymbol(member), checker.getTypeOfSymbol(found), maker, `${path}.${name}`);
    });
    // `create` of protobuf sets the new fields of a message.
    if (maker === "user" && !after.has("$typeName")) {
      const added = [...after].filter(([name, member]) => isRequired(member) && !isRequired(before.get(name)));
      breaks.push(...added.map(([name]) => `${path}.${name}: now required`));
    }
    for (const { keyType, type } of checker.getIndexInfosOfType(old)) {
      const found = checker.getIndexInfosOfType(now).find((index) => index.keyType === keyType);
      breaks.push(...(found ? this.#compare(type, found.type, maker, `${path}[]`) : [`${path}[]: removed`]));
    }
    for (const kind of [ts.SignatureKind.Call, ts.SignatureKind.Construct]) {
      for (const signature of checker.getSignaturesOfType(old, kind)) {
        const overloads = checker.getSignaturesOfType(now, kind);
        const results = overloads.map((other) => this.#compareSignatures(signature, other, maker, path));
        if (results.every((result) => result.length > 0)) breaks.push(...(results[0] ?? [`${path}(): removed`]));
      }
    }
    return breaks;
  }

  #compareSignatures(old: ts.Signature, now: ts.Signature, maker: Maker, path: string): string[] {
    const breaks = old.parameters.flatMap(({ name }, index) => {
      const at = `${path}(${name})`;
      if (index >= now.parameters.length) return [`${at}: removed`];
      const [before, after] = [old.getTypeParameterAtPosition(index), now.getTypeParameterAtPosition(index)];
      return this.#compare(before, after, OPPOSITE[maker], at);
    });
    for (const [index, parameter] of (old.typeParameters ?? []).entries()) {
      const found = now.typeParameters?.[index];
      if (found) breaks.push(...this.#compare(parameter, found, OPPOSITE[maker], `${path}<${parameter.symbol.name}>`));
    }
    if (maker === "package" && countRequired(now) > countRequired(old)) breaks.push(`${path}: needs more arguments`);
    return [
      ...breaks,
      ...compareTypeParameters(old.declaration, now.declaration, path),
      ...this.#compare(old.getReturnType(), now.getReturnType(), maker, `${path}()`),
    ];
  }

  #print(type: ts.Type): string {
    return this.#checker.typeToString(type);
  }
}

function compareTypeParameters(old: ts.Node | undefined, now: ts.Node | undefined, path: string): string[] {
  const list = (node?: ts.Node): readonly ts.TypeParameterDeclaration[] =>
    node ? ts.getEffectiveTypeParameterDeclarations(node as ts.DeclarationWithTypeParameters) : [];
  const [before, after] = [list(old), list(now)];
  const isKept = before.every(({ name }, index) => name.text === after[index]?.name.text);
  const needsMore = after.filter((one) => !one.default).length > before.filter((one) => !one.default).length;
  return isKept && !needsMore ? [] : [`${path}: has other type parameters`];
}

function variants(type: ts.Type): ts.Type[] {
  return type.isUnion() ? type.types : [type];
}

function isObject(type: ts.Type): boolean {
  return type.isIntersection() ? type.types.every(isObject) : (type.flags & ts.TypeFlags.Object) !== 0;
}

function members(type: ts.Type): Map<string, ts.Symbol> {
  const isPublic = ({ name, valueDeclaration }: ts.Symbol): boolean =>
    !name.startsWith("#") &&
    !(valueDeclaration && ts.getCombinedModifierFlags(valueDeclaration) & ts.ModifierFlags.Private);
  const found = type.getProperties().filter(isPublic);
  return new Map(found.map((member) => [member.name, member]));
}

function isRequired(member: ts.Symbol | undefined): boolean {
  return member !== undefined && !(member.flags & ts.SymbolFlags.Optional);
}

function countRequired({ parameters }: ts.Signature): number {
  const nodes = parameters.map((parameter) => parameter.valueDeclaration);
  return nodes.filter((node) => node && ts.isParameter(node) && !node.questionToken && !node.dotDotDotToken).length;
}

if (require.main === module) {
  const [earlier = "", current = ""] = process.argv.slice(2);
  const breaks = findBreaks(ts.createProgram([earlier, current], OPTIONS), earlier, current);
  for (const line of breaks) console.error(line);
  process.exitCode = breaks.length > 0 ? 1 : 0;
}

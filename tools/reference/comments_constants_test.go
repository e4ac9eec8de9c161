package reference

import (
	"go/ast"
	"go/constant"
	"go/token"
	"path"
	"strings"
	"time"
)

// A sourceConstant is the declaration of a constant.
type sourceConstant struct {
	file    *sourceFile
	value   ast.Expr
	comment string
}

func (f *sourceFile) indexConstants() {
	for _, decl := range f.Decls {
		block, ok := decl.(*ast.GenDecl)
		if !ok || block.Tok != token.CONST {
			continue
		}
		for _, spec := range block.Specs {
			spec := spec.(*ast.ValueSpec)
			comment := spec.Doc.Text() + spec.Comment.Text()
			if !block.Lparen.IsValid() {
				comment += block.Doc.Text()
			}
			for i, value := range spec.Values {
				f.tree.constants[f.dir+"."+spec.Names[i].Name] = sourceConstant{f, value, comment}
			}
		}
	}
}

// constantNamed returns the constant of the product that e names.
func (f *sourceFile) constantNamed(e ast.Expr) (c sourceConstant, ok bool) {
	switch e := e.(type) {
	case *ast.Ident:
		c, ok = f.tree.constants[f.dir+"."+e.Name]
	case *ast.SelectorExpr:
		for _, imported := range f.Imports {
			dir := strings.TrimPrefix(strings.Trim(imported.Path.Value, `"`), "github.com/tandem-actors/tandem/")
			if isIdent(e.X, path.Base(dir)) {
				c, ok = f.tree.constants[dir+"."+e.Sel.Name]
			}
		}
	}
	return c, ok
}

func isIdent(e ast.Expr, name string) bool {
	id, ok := e.(*ast.Ident)
	return ok && id.Name == name
}

// A sourceValue is the value of a constant expression.
type sourceValue struct {
	constant.Value
	isDuration bool
}

var timeConstants = map[string]time.Duration{"Millisecond": time.Millisecond, "Second": time.Second, "Minute": time.Minute, "Hour": time.Hour}

// evaluate returns the value of e. Its kind is unknown unless e consists of literals, constants and simple arithmetic.
func (f *sourceFile) evaluate(e ast.Expr) sourceValue {
	if c, ok := f.constantNamed(e); ok {
		return c.file.evaluate(c.value)
	}
	switch e := e.(type) {
	case *ast.BasicLit:
		return sourceValue{Value: constant.MakeFromLiteral(e.Value, e.Kind, 0)}
	case *ast.ParenExpr:
		return f.evaluate(e.X)
	case *ast.SelectorExpr:
		if unit, ok := timeConstants[e.Sel.Name]; ok && isIdent(e.X, "time") {
			return sourceValue{constant.MakeInt64(int64(unit)), true}
		}
	case *ast.BinaryExpr:
		x, y := f.evaluate(e.X), f.evaluate(e.Y)
		switch {
		case x.Kind() != y.Kind() || x.Kind() == constant.Unknown:
		case e.Op == token.SHL && x.Kind() == constant.Int:
			bits, _ := constant.Uint64Val(y.Value)
			return sourceValue{Value: constant.Shift(x.Value, e.Op, uint(bits))}
		case e.Op == token.ADD || e.Op == token.SUB || e.Op == token.MUL:
			return sourceValue{constant.BinaryOp(x.Value, e.Op, y.Value), x.isDuration || y.isDuration}
		}
	}
	return sourceValue{Value: constant.MakeUnknown()}
}

// stringOf returns the value of e if that is a constant string, and otherwise "".
func (f *sourceFile) stringOf(e ast.Expr) string {
	if v := f.evaluate(e); v.Kind() == constant.String {
		return constant.StringVal(v.Value)
	}
	return ""
}

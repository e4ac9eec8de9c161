"""What everyday calls of libraries return. Each function has the names for its expressions, and one of those a line."""

import io
from datetime import date
from decimal import Decimal

import numpy as np
import pandas as pd
import pytest


def sales():
    days = pd.to_datetime(["2024-01-01", "2024-01-02", None, "2024-02-04"])
    return pd.DataFrame({"shop": list("aabb"), "n": [1, 2, 3, 4], "price": [1.5, None, 2.5, 4.0], "day": days})


def of_numpy():
    lines = """
    np.array(["a", "b"], dtype=object)
    np.array([["a", 1], [None, np.nan]], dtype=object).T
    np.array([[1], [2, 3]], dtype=object)
    np.array([np.ones(2), np.ones(3)], dtype=object)
    np.empty((0, 2), dtype=object)
    np.array(["a", "bc"], dtype="T")
    np.datetime64("2024-01-02")
    np.datetime64("NaT", "ns")
    np.timedelta64(1, "ns")
    np.histogram([1, 2, 2])
    np.ones(2).dtype
    np.ones(2, [("m/s", "f4", (2,)), ("b", [("c", "i1")])])
    np.ones(2, [("a", "i2")])[0]
    np.ones(2, np.float32).mean()
    """
    return {"np": np}, lines


def of_pandas_without_arrow():
    lines = """
    df.to_dict("records")
    df.to_dict("split")
    df.describe().to_dict()
    df.convert_dtypes().to_dict("list")
    df.day.value_counts(dropna=False).to_dict()
    df.day.diff().tolist()
    df.day.dt.tz_localize("Europe/Berlin").tolist()
    df.day.dt.to_period("M").tolist()
    df.price.convert_dtypes().tolist()
    pd.cut(df.n, 2).value_counts().to_dict()
    pd.cut(df.day, 2).tolist()
    df.groupby(["shop", "day"]).n.sum().to_dict()
    set(df.day)
    df.to_numpy()
    df.day.max()
    pd.Timestamp(1)
    pd.Timestamp("2024-10-27 01:30Z").tz_convert("Europe/Berlin")
    pd.Timedelta(1)
    pd.NaT
    pd.NA
    """
    return {"pd": pd, "df": sales()}, lines


def of_pandas():
    lines = """
    df
    df.describe()
    df.describe(include="all")
    df.day.describe()
    df.T
    df.iloc[2]
    df.max()
    df.dtypes
    df.assign(band=pd.cut(df.price, 2))
    df.assign(band=pd.qcut(df.n, 2))[:0]
    pd.cut(df.n, 2).value_counts().to_frame()
    pd.cut(df.day, 2)
    pd.cut(df.n, [0, 2, np.inf], labels=["low", "high"])
    pd.cut([1, 2, 3], 2, retbins=True)
    df.n.value_counts(bins=2)
    pd.get_dummies(pd.cut(df.n, 2))
    pd.get_dummies(df.shop, sparse=True)
    df.assign(day=df.day.dt.date, time=df.day.dt.time)
    df.convert_dtypes()
    df.convert_dtypes(dtype_backend="pyarrow")
    df.convert_dtypes(dtype_backend="pyarrow").groupby("shop").n.sum()
    df.convert_dtypes().astype("category")
    df.convert_dtypes().astype(object)
    df.astype("category")
    df.shop.astype(object).astype("category")
    df.shop.astype("string[python]")
    df.shop.astype("string[pyarrow]")
    df.day.dt.tz_localize("UTC").astype("category")
    df.day.dt.isocalendar()
    pa.table({"a": [[1]], "b": [{"c": 1}], "d": [Decimal(1)], "e": [None]}).to_pandas(types_mapper=pd.ArrowDtype)
    pa.table({"a": pa.array(["x"]).dictionary_encode()}).to_pandas(types_mapper=pd.ArrowDtype)
    pd.read_csv(io.StringIO(df.to_csv()), dtype_backend="pyarrow")
    df.groupby("shop").agg({"n": ["sum", list], "day": "max"})
    df.groupby("n").shop.unique()
    df.groupby(df.day.dt.to_period("M")).n.sum()
    df.groupby(["shop", pd.cut(df.n, 2)], observed=False).size().unstack()
    df.groupby(["shop", "day"], dropna=False).size()
    df.dropna().pivot_table("n", "day", "shop", margins=True)
    df.dropna().resample("W", on="day").n.sum()
    df.set_index("day").iloc[0]
    df.melt()
    df.merge(df, how="outer", indicator=True)
    df.shop.str.split("a")
    df.n * 1j
    df.n.astype("float16")
    df.columns
    df.index
    df.set_index(["shop", "n"]).index
    pd.date_range("2024", periods=2)
    df.shop.unique()
    df.day.unique()
    df.n.array
    df.groupby("shop").indices
    """
    return {
        "pd": pd,
        "np": np,
        "pa": pytest.importorskip("pyarrow"),
        "df": sales(),
        "io": io,
        "Decimal": Decimal,
    }, lines


def of_polars():
    pl, _ = pytest.importorskip("polars"), pytest.importorskip("pyarrow")
    lines = """
    df.describe()
    df["n"].cut([1])
    df["n"].qcut(2, include_breaks=True)
    df["n"].hist(bin_count=2)
    df["shop"].value_counts()
    df.group_by("shop").agg("day")
    df.select(pl.col("day").diff(), pl.col("n").cast(pl.Decimal(9, 2)), pl.col("shop").cast(pl.Binary))
    df["shop"].cast(pl.Enum(["b", "a"])).implode()
    df["n"].reshape((1, 2))
    df.to_struct()
    df.to_dummies()
    df.to_dicts()
    df.to_dict()
    df.to_numpy()
    df.to_pandas(use_pyarrow_extension_array=True)
    df.to_arrow()
    pl.DataFrame()
    """
    return {"pl": pl, "df": pl.DataFrame({"shop": ["a", "b"], "n": [1, 2], "day": [date(2024, 1, 2), None]})}, lines


def of_scikit_learn():
    pytest.importorskip("pyarrow")
    names = {name: pytest.importorskip(f"sklearn.{name}") for name in ("tree", "metrics", "preprocessing")}
    lines = """
    model.predict(x)
    model.predict_proba(x)
    model.feature_names_in_
    model.get_params()
    dict(zip(model.classes_, model.predict_proba(x)[0]))
    x.assign(label=model.predict(x))
    metrics.classification_report(y, model.predict(x), output_dict=True)
    metrics.roc_curve(y, x.n, pos_label="a")
    preprocessing.OneHotEncoder().fit(y.to_frame()).categories_
    preprocessing.StandardScaler().set_output(transform="pandas").fit_transform(x)
    """
    x, y = sales()[["n"]], sales().shop
    return {**names, "x": x, "y": y, "model": names["tree"].DecisionTreeClassifier().fit(x, y)}, lines


LIBRARIES = [of_numpy, of_pandas_without_arrow, of_pandas, of_polars, of_scikit_learn]


def outputs(library):
    names, lines = library()
    return {line.strip(): eval(line, names) for line in lines.strip().splitlines()}
